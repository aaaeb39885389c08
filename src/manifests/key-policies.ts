/** Admission policies for deleting the Leases of keys. `ours` is CEL that matches Fenceline's accounts. */
import { keyOfLabel, leaseAnnotations } from "../api/names.ts";
import { annotationValue, cel, type Policy } from "./policy.ts";

const rules = [
  { group: "coordination.k8s.io", version: "v1", resources: ["leases"], operations: ["DELETE"] },
];

export const keyPolicies = (ours: string): Policy[] => [
  {
    name: "key-leases",
    comment:
      "A key without a Lease is granted at once, so only Fenceline and namespace deletion remove the Lease of a key whose holder may still be running.",
    rules,
    objectSelector: { matchExpressions: [{ key: keyOfLabel, operator: "Exists" }] },
    validations: [
      {
        expression: `${ours} || oldObject.?spec.?holderIdentity.orValue('') == '' && ${annotationValue("oldObject", leaseAnnotations.loss)} == '' || has(namespaceObject.metadata.deletionTimestamp)`,
        message: `the holder of this key may still be running: use "fenceline release --force --key", and Fenceline deletes the Lease once it is idle`,
        reason: "Forbidden",
      },
    ],
  },
  {
    name: "own-lease-deletions",
    comment: "Fenceline's accounts delete only the Leases of keys.",
    rules,
    matchConditions: [{ name: "ours", expression: ours }],
    validations: [
      {
        expression: `oldObject.metadata.?labels[?${cel(keyOfLabel)}].hasValue()`,
        message: `Fenceline deletes only Leases with the label ${keyOfLabel}`,
        reason: "Forbidden",
      },
    ],
  },
];
