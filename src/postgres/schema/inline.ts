/**
 * Shares queries with code that must not call the installed functions: verification, because they may be modified or
 * older, and the DDL guard, because it runs as a superuser and `fenceline_owner` can replace them.
 */
import { migrations } from "../migrations.ts";
import { sqlFile } from "../sql-file.ts";
import { guardFunctions } from "./functions.ts";

const bodies = new Map(guardFunctions(migrations).map(({ name, body }) => [name, body]));
const guardedRoot = sqlFile("schema/guarded-root");
const releasedTriggers = sqlFile("schema/released-triggers");

const findQuery = (name: string, version: number): string => {
  if (name === "guarded_root") return guardedRoot;
  if (name === "expected_triggers" && version < 5) return releasedTriggers;
  const body = bodies.get(name);
  if (body === undefined) throw new Error(`the schema has no function ${name}`);
  return body.replaceAll("fenceline.expected_triggers(", "@expected_triggers(");
};

/**
 * Replaces each `@name(arguments)` with the function's query for a schema version, as a subquery. Arguments must be
 * names that the query does not use itself. Call this before adding any user input to the text.
 */
export const inlineQueries = (text: string, version: number): string =>
  text.replaceAll(/@(\w+)\(([\w., ]+)\)/g, (_, name: string, list: string) => {
    const values = list.split(", ");
    const query = findQuery(name, version).replaceAll(
      /\$(\d)/g,
      (all, n: string) => values[Number(n) - 1] ?? all,
    );
    return `(${inlineQueries(query, version)})`;
  });
