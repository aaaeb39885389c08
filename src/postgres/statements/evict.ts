import { z } from "zod";
import { gateClass } from "../schema/fragments.ts";
import { fill, type Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";

/** `pid` 0: a prepared transaction, named by `prepared`. */
const blocker = z.object({ pid: z.int(), prepared: z.string().nullable(), ended: z.boolean() });
export type Blocker = z.infer<typeof blocker>;

/** Ends those who hold up this login's waiting advance of a resource. */
export const evict = (resource: string): Statement<Blocker> => ({
  text: fill(sqlFile("statements/evict"), { resource }, { gate_class: String(gateClass) }),
  row: blocker,
});
