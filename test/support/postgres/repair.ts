/** What `fenceline guard verify` prints to close what is open, as people copy it. */
export const printedRepair = ({ stdout, stderr }: { stdout: string; stderr: string }) => ({
  /** Arguments of `fenceline guard`. */
  commands: [...`${stdout}${stderr}`.matchAll(/(?:^|: run )fenceline guard (install(?: --\S+ \S+)*)/gm)].map(
    ([, args = ""]) => args.split(" "),
  ),
  sql: /\nThe guard can be bypassed\. .* psql:\n\n([^]*?)\n\n(?:WARNING|\S+ is not)/.exec(stdout)?.[1] ?? "",
});
