/** `fenceline release --force`: revokes a resource's lease from its holder. */
import { checkedReason, type CoordinatorFlags, connectCoordinator, unwrapReply } from "../coordinator.ts";
import type { CliDeps } from "../deps.ts";
import { CliError } from "../errors.ts";
import { parseResourceArg } from "./get.ts";
import { printable } from "../output/text.ts";

export interface ReleaseFlags extends CoordinatorFlags {
  force?: boolean;
  reason?: string;
}

const requestTimeoutMs = 15_000;

export const release = async (text: string, flags: ReleaseFlags, deps: CliDeps): Promise<void> => {
  const { namespace, name } = parseResourceArg(text, flags.namespace ?? "");
  if (flags.force !== true)
    throw new CliError("usage", "--force is required: this revokes the resource from its current holder");
  const reason = checkedReason(flags.reason);
  const resource = `${namespace}/${name}`;
  const access = await connectCoordinator(flags, namespace, deps, { isOperator: true });
  try {
    const reply = await access.client.force(resource, reason, requestTimeoutMs);
    const { released, holderName, token } = unwrapReply(reply, resource, `fenceline get ${resource}`);
    deps.stdout.write(
      released
        ? `${resource}: force-released from ${printable(holderName ?? "its holder")}${token === undefined ? "" : ` (token ${token})`}\n`
        : `${resource}: not held; nothing to release\n`,
    );
  } finally {
    await access.close();
  }
};
