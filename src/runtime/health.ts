import { messageOf } from "../core/message.ts";
/** A health check. `fault` returns a short description of the problem, or undefined if healthy. */
export interface Check {
  name: string;
  fault(): string | undefined;
}

/** Runs all checks. The text has one line per check, with failures first. */
export const runChecks = (checks: readonly Check[]): { ok: boolean; text: string } => {
  const results = checks.map((check) => ({ name: check.name, fault: faultOf(check) }));
  const bad = results.filter(({ fault }) => fault !== undefined);
  const good = results.filter(({ fault }) => fault === undefined);
  const lines = [
    ...bad.map(({ name, fault }) => `[-] ${name}: ${fault}`),
    ...good.map(({ name }) => `[+] ${name}`),
    bad.length ? "not ok" : "ok",
  ];
  return { ok: bad.length === 0, text: `${lines.join("\n")}\n` };
};

/** A check that throws counts as failed. */
const faultOf = (check: Check): string | undefined => {
  try {
    return check.fault();
  } catch (error) {
    return `the check itself failed: ${messageOf(error)}`;
  }
};
