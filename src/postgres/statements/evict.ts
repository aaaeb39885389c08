import { z } from "zod";
import { gateClass } from "../schema/fragments.ts";
import { fill, type Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";

/** `pid` is 0 for a prepared transaction, whose name is in `prepared`. */
const blocker = z.object({ pid: z.int(), prepared: z.string().nullable(), ended: z.boolean() });
export type Blocker = z.infer<typeof blocker>;

/** Terminates sessions that block this database role's waiting advance of a resource. */
export const evict = (resource: string): Statement<Blocker> => ({
  text: fill(sqlFile("statements/evict"), { resource }, { gate_class: String(gateClass) }),
  row: blocker,
});
