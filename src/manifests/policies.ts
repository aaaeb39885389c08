/**
 * ValidatingAdmissionPolicies that restrict writes to Fenceline's objects.
 *
 * Conditional writes are the primary protection. These policies additionally reject corruption by other clients or by
 * bugs in Fenceline. An expression that errors denies every request, so each must handle all operations that it
 * matches: `object` is null in a delete, deletecollection has no `request.name`, and optional fields need `has` or `?`.
 */
import type { z } from "zod";
import { additionalLocksAnnotation } from "../api/crds/additional-locks.ts";
import { backupAnnotation, veleroLabel } from "../api/crds/backup.ts";
import { findSecretRefs } from "../api/crds/boundaries/secret-ref.ts";
import { unobservedGeneration } from "../api/crds/schema-helpers.ts";
import { type JsonSchema } from "./definition.ts";
import { confirmDelete, group, taskLabel, version } from "../api/names.ts";
import { fieldPolicies } from "./field-policies.ts";
import { keyPolicies, leasePolicy, ownLeasePolicy } from "./lease-policies.ts";
import { guardedObjectPolicy, objectListPolicy } from "./object-policies.ts";
import { podPolicy } from "./pod-policies.ts";
import { warningPolicies } from "./workload-warnings.ts";
import { annotationValue, both, cel, list, manifest, type Policy, same, type Validation } from "./policy.ts";
import { boundarySections } from "../api/crds/boundary-spec.ts";

/** Installation-specific inputs of the policies. */
export interface PolicyOptions {
  systemNamespace: string;
  /** Names of the service accounts that write Leases, sequences and status. */
  accounts: readonly string[];
  /** Repository of the agent image, without tag or digest. */
  agentRepository: string;
  /** That repository and those of earlier revisions, whose replicas may still run, separated by spaces. */
  admittedRepositories?: string | undefined;
}

/** 2^32: a larger floor increase uses up a noticeable part of the token range. */
const largeRaise = "4294967296";

/** 2^62: a floor above this leaves less than half of the range. */
const halfOfRange = "4611686018427387904";
const confirmFloor = `${group}/confirm-floor`;

const ownKinds = (resources: string[], operations: string[]) => [{ group, version, resources, operations }];

const statusPolicy = (ours: string): Policy => ({
  name: "status",
  comment: "Only Fenceline writes the status of its custom resources.",
  rules: ownKinds(["fencedresources/status", "fencedsequences/status", "fencedtasks/status"], ["UPDATE"]),
  variables: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: "variables.ours",
      message: "status is written only by Fenceline: change spec instead",
    },
  ],
});

const copyPolicy = (): Policy => ({
  name: "sequence-copies",
  comment:
    "Rejects a status that was written for another FencedSequence, such as one restored from a backup.",
  rules: ownKinds(["fencedsequences/status"], ["UPDATE"]),
  validations: [
    {
      expression: "!has(object.status) || object.status.uid == string(object.metadata.uid)",
      message: "status.uid must be the object's own metadata.uid",
      reason: "Invalid",
    },
  ],
});

const sequencePolicy = (ours: string): Policy => ({
  name: "sequences",
  comment:
    "Only Fenceline creates sequences. Deleting one can make tokens decrease, so it requires confirmation, even from Fenceline.",
  rules: ownKinds(["fencedsequences"], ["CREATE", "DELETE"]),
  variables: [
    { name: "ours", expression: ours },
    { name: "resource", expression: "oldObject == null ? '' : string(oldObject.spec.resource)" },
  ],
  validations: [
    {
      expression: "oldObject != null || variables.ours",
      message: "sequences are created only by Fenceline: create a FencedResource instead",
    },
    {
      expression: `oldObject == null || authorizer.group(${cel(group)}).resource('fencedresources').namespace(variables.resource.split('/')[0]).name(variables.resource.split('/')[1]).check('force').allowed()`,
      messageExpression: `request.userInfo.username + ' may not delete the sequence of ' + variables.resource + ': it needs the verb force on this FencedResource'`,
      message: "deleting a sequence needs the verb force on its FencedResource",
    },
    {
      expression: `oldObject == null || ${annotationValue("oldObject", confirmDelete)} == variables.resource`,
      messageExpression: `'tokens of ' + variables.resource + ' may be reissued without this sequence. To confirm: kubectl annotate fencedsequence ' + oldObject.metadata.name + ' ${confirmDelete}=' + variables.resource`,
      message: `tokens may be reissued without this sequence: set the annotation ${confirmDelete} to spec.resource first`,
    },
  ],
});

/** What deleting each CRD puts at risk. */
const definitionRisks = {
  [`fencedresources.${group}`]: "deleting this CRD deletes every FencedResource and ends all leases",
  [`fencedsequences.${group}`]: "tokens of every resource may be reissued without their sequences",
  [`fencedtasks.${group}`]: "deleting this CRD deletes every FencedTask with its result and checkpoint",
};

const definitionPolicy = (): Policy => ({
  name: "definition",
  comment: "Deleting a Fenceline CRD deletes all of its objects, so it requires confirmation.",
  rules: [
    {
      group: "apiextensions.k8s.io",
      version: "v1",
      resources: ["customresourcedefinitions"],
      operations: ["DELETE"],
    },
  ],
  matchConditions: [
    {
      name: "ours",
      expression: `oldObject != null && oldObject.metadata.name.endsWith(${cel(`.${group}`)})`,
    },
  ],
  validations: Object.entries(definitionRisks).map(([name, risk]) => ({
    expression: `oldObject.metadata.name != ${cel(name)} || ${annotationValue("oldObject", confirmDelete)} == ${cel(name)}`,
    message: `${risk}. To confirm: kubectl annotate crd ${name} ${confirmDelete}=${name}`,
  })),
});

/**
 * Requires the author of a FencedResource to have `get` on each Secret that a new or changed boundary section references.
 * Without this check, a user could act with credentials that only the controller may read.
 */
export const secretChecks = (sections: Record<string, z.ZodType>): Validation[] =>
  Object.entries(sections).flatMap(([name, schema]) => {
    const section = `spec.boundary.${name}`;
    const unchanged = `oldObject != null && has(oldObject.${section}) && object.${section} == oldObject.${section}`;
    return findSecretRefs(schema, section).map((field): Validation => {
      const absent = `!object.?${field.replaceAll(".", ".?")}.hasValue()`;
      const allowed = `authorizer.group('').resource('secrets').namespace(object.metadata.namespace).name(object.${field}.name).check('get').allowed()`;
      return {
        expression: `${absent} || ${unchanged} || ${allowed}`,
        messageExpression: `request.userInfo.username + ' may not get the Secret ' + object.metadata.namespace + '/' + object.${field}.name + ', which ${field} references: request get permission on that Secret'`,
        message: `referencing a Secret in ${field} requires get permission on that Secret`,
      };
    });
  });

const resourcePolicy = (): Policy => ({
  name: "resources",
  comment:
    "Prevents privilege escalation: referencing a Secret requires permission to read it, and a large increase of the token floor requires the verb force.",
  rules: ownKinds(["fencedresources"], ["CREATE", "UPDATE"]),
  variables: [
    {
      name: "oldFloor",
      expression: "oldObject == null ? 0 : int(oldObject.spec.tokens.floor)",
    },
  ],
  validations: [
    ...secretChecks(boundarySections),
    {
      expression: `int(object.spec.tokens.floor) - variables.oldFloor <= ${largeRaise} || authorizer.group(${cel(group)}).resource('fencedresources').namespace(object.metadata.namespace).name(object.metadata.name).check('force').allowed()`,
      messageExpression: `'raising spec.tokens.floor to ' + object.spec.tokens.floor + ' skips more than 2^32 tokens: it needs the verb force on this FencedResource, which ' + request.userInfo.username + ' lacks'`,
      message: "raising spec.tokens.floor by more than 2^32 needs the verb force on this FencedResource",
    },
    {
      expression: `int(object.spec.tokens.floor) <= ${halfOfRange} || int(object.spec.tokens.floor) == variables.oldFloor || ${annotationValue("object", confirmFloor)} == object.spec.tokens.floor`,
      messageExpression: `'spec.tokens.floor ' + object.spec.tokens.floor + ' permanently uses up more than half of the tokens of this name, even if the resource is recreated. To confirm, set the annotation ${confirmFloor}=' + object.spec.tokens.floor`,
      message: `a spec.tokens.floor above 2^62 must be repeated in the annotation ${confirmFloor}`,
    },
  ],
});

/** CEL: Helm, Flux or Argo CD keeps the object in existence. They do not do that for hooks. */
const isManaged = `object.metadata.?annotations.orValue({}).all(key, !key.endsWith('/hook')) && (${annotationValue("object", "meta.helm.sh/release-name")} != '' || ${annotationValue("object", "argocd.argoproj.io/tracking-id")} != '' || object.metadata.?labels[?'kustomize.toolkit.fluxcd.io/name'].hasValue())`;

const taskWarningPolicy = (): Policy => ({
  name: "warn-tasks",
  comment:
    "Warns about a FencedTask that could record interrupted work as successful, or that a deployment tool would misread.",
  action: "Warn",
  rules: ownKinds(["fencedtasks"], ["CREATE", "UPDATE"]),
  validations: [
    {
      expression: `has(object.spec.onInterruptedExit) || oldObject != null && ${same("spec")}`,
      message:
        "spec.onInterruptedExit is not set: if the application exits 0 after an eviction, the task succeeds even though its work may be unfinished. Set it to Succeed, Retry or Reconcile",
    },
    {
      expression: `!has(object.spec.jobTemplate) || ${annotationValue("object", "helm.sh/hook")} == '' || oldObject != null`,
      message:
        "Helm waits only for hooks that are Jobs or Pods, so a failure of this FencedTask does not stop a Helm release: run the work in a hook Job (see fenceline docs guides/gitops#hooks)",
    },
    {
      expression: `!has(object.spec.ttlSecondsAfterFinished) || !(${isManaged}) || oldObject != null && ${same("spec")}`,
      message:
        "spec.ttlSecondsAfterFinished deletes this FencedTask: Helm, Flux or Argo CD can then time out waiting for it, or create it again and repeat its work. Remove the field",
    },
  ],
});

const ownAnnotations = [backupAnnotation, additionalLocksAnnotation];

/** CEL: every annotation of `object`, except Fenceline's own, is the same in `other`. */
const keepsAnnotations = (object: string, other: string): string =>
  `${object}.metadata.?annotations.orValue({}).all(key, key in ${list(ownAnnotations)} || ${other}.metadata.?annotations[?key] == ${object}.metadata.?annotations[?key])`;

const ownObjectPolicy = (ours: string): Policy => ({
  name: "own-objects",
  comment:
    "Apart from the status, Fenceline's accounts change only their own annotations on FencedResources and FencedTasks.",
  rules: ownKinds(["fencedresources", "fencedtasks"], ["UPDATE"]),
  matchConditions: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: both(
        // The generation covers the whole spec, including the fields of a jobTemplate that CEL cannot see.
        ...["generation", "labels", "finalizers", "ownerReferences"].map((field) =>
          same(`metadata.?${field}`),
        ),
        keepsAnnotations("object", "oldObject"),
        keepsAnnotations("oldObject", "object"),
      ),
      message: `Fenceline changes only the annotations ${ownAnnotations.join(" and ")}`,
    },
  ],
});

const taskPolicy = (): Policy => ({
  name: "tasks",
  comment:
    "Prevents privilege escalation: Fenceline creates a task's Jobs, so setting jobTemplate requires permission to create Jobs in the namespace.",
  rules: ownKinds(["fencedtasks"], ["CREATE", "UPDATE"]),
  validations: [
    {
      expression: `!has(object.spec.jobTemplate) || oldObject != null && has(oldObject.spec.jobTemplate) && object.spec.jobTemplate == oldObject.spec.jobTemplate || authorizer.group('batch').resource('jobs').namespace(object.metadata.namespace).check('create').allowed()`,
      messageExpression: `request.userInfo.username + ' may not create Jobs in ' + object.metadata.namespace + ', which setting spec.jobTemplate requires: request create permission on Jobs'`,
      message: "setting spec.jobTemplate requires permission to create Jobs in the namespace",
    },
  ],
});

/** Prevents Fenceline's accounts from writing unrelated Jobs. */
const ownJobPolicy = (ours: string): Policy => ({
  name: "own-jobs",
  comment: "Fenceline's accounts create, change and delete only the Jobs of FencedTasks.",
  rules: [{ group: "batch", version: "v1", resources: ["jobs"], operations: ["CREATE", "UPDATE", "DELETE"] }],
  matchConditions: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression:
        "object != null || oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask')",
      message: "Fenceline deletes only Jobs that belong to a FencedTask",
    },
    {
      expression: `object == null || object.metadata.?labels[?${cel(taskLabel)}].hasValue() && (oldObject != null || object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask'))`,
      message: `Fenceline creates only Jobs that belong to a FencedTask, and changes only Jobs with the label ${taskLabel}`,
    },
    {
      expression: `request.operation != 'UPDATE' || oldObject.metadata.?labels[?${cel(taskLabel)}].hasValue() && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])`,
      message: "Fenceline does not adopt existing Jobs",
    },
  ],
});

/** The coordinator creates tasks for workers that may not create Jobs. `ours` matches Fenceline's accounts. */
const ownTaskPolicy = (ours: string): Policy => ({
  name: "own-tasks",
  comment:
    "Fenceline's accounts create only FencedTasks without Jobs, and delete only finished ones with a TTL.",
  rules: [{ group, version, resources: ["fencedtasks"], operations: ["CREATE", "DELETE"] }],
  matchConditions: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: "object == null || !has(object.spec.jobTemplate)",
      message: "Fenceline creates only FencedTasks without spec.jobTemplate",
    },
    {
      expression:
        "object != null || has(oldObject.spec.ttlSecondsAfterFinished) && has(oldObject.status) && oldObject.status.state in ['Succeeded', 'Failed']",
      message: "Fenceline deletes only finished FencedTasks with spec.ttlSecondsAfterFinished",
    },
  ],
});

const observedGeneration = (object: string): string =>
  `dyn(${object}).?status.?observedGeneration.orValue(0)`;
const backup = annotationValue("oldObject", backupAnnotation);

/**
 * Version 0.1.0 recognizes a restored task by its missing status, which the CRD now defaults. During an upgrade, its
 * replicas would run a finished task again, or overwrite the annotation that records the result. They never write
 * `observedGeneration`. `ours` matches Fenceline's accounts.
 */
const restoredTaskPolicy = (ours: string): Policy => ({
  name: "restored-tasks",
  comment: "Prevents a replica of version 0.1.0 from treating a restored FencedTask as a new one.",
  rules: [{ group, version, resources: ["fencedtasks", "fencedtasks/status"], operations: ["UPDATE"] }],
  matchConditions: [
    { name: "ours", expression: ours },
    { name: "unobserved", expression: `${observedGeneration("oldObject")} == ${unobservedGeneration}` },
    {
      name: "restored",
      expression: `${backup} == '' ? oldObject.metadata.?labels[?${cel(veleroLabel)}].hasValue() : !${backup}.contains(string(dyn(oldObject).metadata.uid))`,
    },
  ],
  validations: [
    {
      expression: `${observedGeneration("object")} > 0`,
      message:
        "the status of a restored FencedTask must be rebuilt by version 0.2.0 or later: finish the upgrade of Fenceline",
    },
  ],
});

/** Every policy with its binding, by a short name. */
export const policies = (options: PolicyOptions): { name: string; objects: JsonSchema[] }[] => {
  const users = options.accounts.map((account) =>
    cel(`system:serviceaccount:${options.systemNamespace}:${account}`),
  );
  const ours = `request.userInfo.username in [${users.join(", ")}]`;
  return [
    leasePolicy(ours),
    ownLeasePolicy(ours, options.systemNamespace),
    ...keyPolicies(ours),
    statusPolicy(ours),
    copyPolicy(),
    sequencePolicy(ours),
    definitionPolicy(),
    resourcePolicy(),
    taskPolicy(),
    taskWarningPolicy(),
    ...fieldPolicies(),
    ownObjectPolicy(ours),
    ownJobPolicy(ours),
    guardedObjectPolicy(ours),
    objectListPolicy(),
    ownTaskPolicy(ours),
    restoredTaskPolicy(ours),
    podPolicy(options.agentRepository, options.admittedRepositories),
    ...warningPolicies(options.systemNamespace, options.accounts),
  ].map((policy) => ({ name: policy.name, objects: manifest(policy) }));
};
