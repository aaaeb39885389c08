/** The high-water mark in the labels of a guarded object. */
import { createHash } from "node:crypto";
import { guardLabels } from "../../api/object-guard.ts";
import type { HolderId } from "../../core/lease.ts";
import { parseToken, type Token } from "../../core/token.ts";
import type { ObjectMeta } from "../../kube/types.ts";

export interface ObjectMark {
  token: Token;
  /** The label value, which also identifies the attempt. */
  label: string;
}

/** The attempt is hashed to fit the 63 characters of a label value. */
export const makeMark = (token: Token, holder: HolderId | undefined): ObjectMark => ({
  token,
  label: `v1.${token}.${createHash("sha256")
    .update(holder ?? "")
    .digest("hex")
    .slice(0, 32)}`,
});

/** Undefined if the label has another format. */
export const parseMark = (label = ""): ObjectMark | undefined => {
  const token = parseToken(/^v1\.(\d+)\.[0-9a-f]{32}$/.exec(label)?.[1] ?? "");
  return token === undefined ? undefined : { token, label };
};

/** The label value of the resource that guards an object. Labels copied from another object do not count. */
export const findGuardOwner = ({ labels, uid }: ObjectMeta): string | undefined =>
  labels?.[guardLabels.uid] === uid ? (labels[guardLabels.resource] ?? "") : undefined;

/** Of marks with the same token, returns the first. */
export const highestMark = (marks: readonly (ObjectMark | undefined)[]): ObjectMark | undefined =>
  marks.reduce(
    (highest, mark) => (mark !== undefined && mark.token > (highest?.token ?? -1n) ? mark : highest),
    undefined,
  );
