/**
 * ValidatingAdmissionPolicies that restrict writes to Fenceline's objects.
 *
 * Conditional writes are the primary protection. These policies additionally reject corruption by other clients or by
 * bugs in Fenceline. An expression that errors denies every request, so each must handle all operations that it
 * matches: `object` is null in a delete, deletecollection has no `request.name`, and optional fields need `has` or `?`.
 */
import { backupAnnotation } from "../api/backup.ts";
import { type JsonSchema } from "./definition.ts";
import {
  confirmDelete,
  group,
  leaderLease,
  leaseAnnotations,
  resourceLabel,
  taskLabel,
  version,
} from "../api/names.ts";
import { keyPolicies } from "./key-policies.ts";
import { guardedObjectPolicy, objectListPolicy } from "./object-policies.ts";
import { podPolicy } from "./pod-policies.ts";
import { warningPolicies } from "./workload-warnings.ts";
import { ownTaskPolicy } from "./own-task-policy.ts";
import { both, cel, manifest, annotationValue, type Policy, same } from "./policy.ts";
import { boundarySections } from "../api/boundary-spec.ts";
import { secretChecks } from "./secret-checks.ts";
import { tokenPattern } from "../api/text.ts";

/** Installation-specific inputs of the policies. */
export interface PolicyOptions {
  systemNamespace: string;
  /** Names of the service accounts that write Leases, sequences and status. */
  accounts: readonly string[];
  /** Repository of the agent image, without tag or digest. */
  agentRepository: string;
}

/** 2^32: a larger floor increase uses up a noticeable part of the token range. */
const largeRaise = "4294967296";

/** 2^62: a floor above this leaves less than half of the range. */
const halfOfRange = "4611686018427387904";
const confirmFloor = `${group}/confirm-floor`;

const leases = (operations: string[]) => [
  { group: "coordination.k8s.io", version: "v1", resources: ["leases"], operations },
];

const ownKinds = (resources: string[], operations: string[]) => [{ group, version, resources, operations }];

/** CEL: a Lease's resource label, or "" if it is missing. */
const label = (object: "object" | "oldObject") =>
  `${object}.metadata.?labels[?${cel(resourceLabel)}].orValue('')`;

const holder = (object: "object" | "oldObject") => `${object}.?spec.?holderIdentity.orValue('')`;

/** CEL: the variable is empty or a valid token. */
const wellFormed = (variable: string) =>
  `variables.${variable} == '' || variables.${variable}.matches(${cel(tokenPattern)}) && (size(variables.${variable}) < 19 || variables.${variable} <= '9223372036854775807')`;

/** Restricts who writes the Leases of resources, and enforces their invariants. */
const leasePolicy = (ours: string): Policy => {
  const { token, ceiling, creditUid, resource } = leaseAnnotations;
  return {
    name: "leases",
    comment:
      "Only Fenceline writes the Leases of fenced resources. They are created empty and their token never decreases. Deleting one is allowed and only leaves a gap in the tokens.",
    rules: leases(["CREATE", "UPDATE"]),
    // Matches if either the old or the new object carries the label, so that it can be neither added nor removed.
    objectSelector: { matchExpressions: [{ key: resourceLabel, operator: "Exists" }] },
    variables: [
      { name: "ours", expression: ours },
      {
        // Allow the garbage collector to remove its finalizer and a storage migration to rewrite the object. Neither
        // changes protocol state, and a terminating Lease counts as absent.
        name: "harmless",
        expression: both(
          "oldObject != null",
          same("?spec"),
          same("metadata.?labels"),
          same("metadata.?annotations"),
          `(has(oldObject.metadata.deletionTimestamp) || ${same("metadata.?finalizers")} && ${same("metadata.?ownerReferences")})`,
        ),
      },
      { name: "fenced", expression: `oldObject != null && ${label("oldObject")} != ''` },
      { name: "token", expression: annotationValue("object", token) },
      { name: "ceiling", expression: annotationValue("object", ceiling) },
      { name: "oldToken", expression: `oldObject == null ? '' : ${annotationValue("oldObject", token)}` },
      {
        name: "credited",
        expression: `variables.fenced && ${annotationValue("oldObject", creditUid)} == string(oldObject.metadata.uid)`,
      },
      { name: "wellFormed", expression: `(${wellFormed("token")}) && (${wellFormed("ceiling")})` },
    ],
    validations: [
      {
        expression: "variables.ours || variables.harmless",
        messageExpression: `'Leases with the label ${resourceLabel} are written only by Fenceline: force-release the resource with "fenceline release ' + object.metadata.namespace + '/' + ${annotationValue("object", resource)} + ' --force --reason ..."'`,
        message: `Leases with the label ${resourceLabel} are written only by Fenceline: force-release the resource with "fenceline release --force"`,
        reason: "Forbidden",
      },
      {
        expression: "variables.wellFormed",
        message: `${token} and ${ceiling} must be decimal strings from 0 to 9223372036854775807 without sign or leading zero`,
        reason: "Invalid",
      },
      {
        expression: `variables.fenced || ${holder("object")} == '' && variables.token == ''`,
        message:
          "a Lease of a fenced resource starts without a holder and without a token: create it empty, then acquire",
        reason: "Invalid",
      },
      {
        expression: `oldObject == null || variables.fenced || ${holder("oldObject")} == ''`,
        message: "a Lease that has a holder cannot be adopted: wait until it is free, or delete it",
        reason: "Invalid",
      },
      {
        expression: `${label("object")} != '' && (!variables.fenced || ${label("object")} == ${label("oldObject")})`,
        message: `the label ${resourceLabel} is immutable: delete the Lease instead`,
        reason: "Invalid",
      },
      {
        expression: `!variables.credited || ${annotationValue("object", creditUid)} == ${annotationValue("oldObject", creditUid)}`,
        message: `${creditUid} is immutable: it binds the reserved token range to this Lease`,
        reason: "Invalid",
      },
      {
        // The leading zero makes a missing token 0 and changes no other.
        expression:
          "!variables.credited || !variables.wellFormed || int('0' + variables.token) >= int('0' + variables.oldToken)",
        messageExpression: `'${token} cannot decrease from ' + variables.oldToken + ' to ' + (variables.token == '' ? 'nothing' : variables.token) + ': tokens must keep increasing'`,
        message: `${token} cannot decrease: tokens must keep increasing`,
        reason: "Invalid",
      },
    ],
  };
};

/** Prevents Fenceline's accounts from writing unrelated Leases. */
const ownLeasePolicy = (ours: string, { systemNamespace }: PolicyOptions): Policy => ({
  name: "own-leases",
  comment: "Fenceline's accounts write only the Leases of fenced resources and the leader election Lease.",
  rules: leases(["CREATE", "UPDATE"]),
  // A labeled Lease always passes, and a selector is much cheaper than evaluating the policy for every renewal.
  objectSelector: { matchExpressions: [{ key: resourceLabel, operator: "DoesNotExist" }] },
  matchConditions: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: `object.metadata.?labels[?${cel(resourceLabel)}].hasValue() || object.metadata.namespace == ${cel(systemNamespace)} && object.metadata.name == ${cel(leaderLease)}`,
      message: `Fenceline writes only Leases with the label ${resourceLabel}, and ${leaderLease} in ${systemNamespace}`,
      reason: "Forbidden",
    },
  ],
});

const statusPolicy = (ours: string): Policy => ({
  name: "status",
  comment: "Only Fenceline writes the status of its custom resources.",
  rules: ownKinds(["fencedresources/status", "fencedsequences/status", "fencedtasks/status"], ["UPDATE"]),
  variables: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: "variables.ours",
      message: "status is written only by Fenceline: change spec instead",
      reason: "Forbidden",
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
      reason: "Forbidden",
    },
    {
      expression: `oldObject == null || authorizer.group(${cel(group)}).resource('fencedresources').namespace(variables.resource.split('/')[0]).name(variables.resource.split('/')[1]).check('force').allowed()`,
      messageExpression: `request.userInfo.username + ' may not delete the sequence of ' + variables.resource + ': it needs the verb force on this FencedResource'`,
      message: "deleting a sequence needs the verb force on its FencedResource",
      reason: "Forbidden",
    },
    {
      expression: `oldObject == null || ${annotationValue("oldObject", confirmDelete)} == variables.resource`,
      messageExpression: `'tokens of ' + variables.resource + ' may be reissued without this sequence. To confirm: kubectl annotate fencedsequence ' + oldObject.metadata.name + ' ${confirmDelete}=' + variables.resource`,
      message: `tokens may be reissued without this sequence: set the annotation ${confirmDelete} to spec.resource first`,
      reason: "Forbidden",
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
    reason: "Forbidden",
  })),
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
      reason: "Forbidden",
    },
    {
      expression: `int(object.spec.tokens.floor) <= ${halfOfRange} || int(object.spec.tokens.floor) == variables.oldFloor || ${annotationValue("object", confirmFloor)} == object.spec.tokens.floor`,
      messageExpression: `'spec.tokens.floor ' + object.spec.tokens.floor + ' permanently uses up more than half of the tokens of this name, even if the resource is recreated. To confirm, set the annotation ${confirmFloor}=' + object.spec.tokens.floor`,
      message: `a spec.tokens.floor above 2^62 must be repeated in the annotation ${confirmFloor}`,
      reason: "Forbidden",
    },
  ],
});

const taskWarningPolicy = (): Policy => ({
  name: "warn-tasks",
  comment: "Warns about a FencedTask that could record interrupted work as successful.",
  action: "Warn",
  rules: ownKinds(["fencedtasks"], ["CREATE", "UPDATE"]),
  validations: [
    {
      expression: `has(object.spec.onInterruptedExit) || oldObject != null && ${same("spec")}`,
      message:
        "spec.onInterruptedExit is not set: if the application exits 0 after an eviction, the task succeeds even though its work may be unfinished. Set it to Succeed, Retry or Reconcile",
    },
  ],
});

/** CEL: every annotation of `object`, except the backup annotation, is the same in `other`. */
const keepsAnnotations = (object: string, other: string): string =>
  `${object}.metadata.?annotations.orValue({}).all(key, key == ${cel(backupAnnotation)} || ${other}.metadata.?annotations[?key] == ${object}.metadata.?annotations[?key])`;

const ownObjectPolicy = (ours: string): Policy => ({
  name: "own-objects",
  comment:
    "Apart from the status, Fenceline's accounts change only the backup annotation of FencedResources and FencedTasks.",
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
      message: `Fenceline changes only the annotation ${backupAnnotation}`,
      reason: "Forbidden",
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
      reason: "Forbidden",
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
      reason: "Forbidden",
    },
    {
      expression: `object == null || object.metadata.?labels[?${cel(taskLabel)}].hasValue() && (oldObject != null || object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'FencedTask'))`,
      message: `Fenceline creates only Jobs that belong to a FencedTask, and changes only Jobs with the label ${taskLabel}`,
      reason: "Forbidden",
    },
    {
      expression: `request.operation != 'UPDATE' || oldObject.metadata.?labels[?${cel(taskLabel)}].hasValue() && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])`,
      message: "Fenceline does not adopt existing Jobs",
      reason: "Forbidden",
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
    ownLeasePolicy(ours, options),
    ...keyPolicies(ours),
    statusPolicy(ours),
    copyPolicy(),
    sequencePolicy(ours),
    definitionPolicy(),
    resourcePolicy(),
    taskPolicy(),
    taskWarningPolicy(),
    ownObjectPolicy(ours),
    ownJobPolicy(ours),
    guardedObjectPolicy(ours),
    objectListPolicy(),
    ownTaskPolicy(ours),
    podPolicy(options.agentRepository),
    ...warningPolicies(),
  ].map((policy) => ({ name: policy.name, objects: manifest(policy) }));
};
