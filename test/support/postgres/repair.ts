/** Extracts the fixes that a user would copy from the output of `fenceline guard verify`. */
export const printedRepair = ({ stdout, stderr }: { stdout: string; stderr: string }) => ({
  /** Arguments of `fenceline guard`. */
  commands: [...`${stdout}${stderr}`.matchAll(/(?:^|: run )fenceline guard (install(?: --\S+ \S+)*)/gm)].map(
    ([, args = ""]) => args.split(" "),
  ),
  sql: /\nThe guard can be bypassed\. .* psql:\n\n([^]*?)\n\n(?:WARNING|\S+ is not)/.exec(stdout)?.[1] ?? "",
});
