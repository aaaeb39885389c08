import { expect, test } from "vitest";
import { runSuite, timeout } from "./suite.ts";

test.concurrent.for([
  ["locks, tasks and frameworks", ["test_locks.py", "test_orms.py", "test_langgraph.py", "test_celery.py"]],
  ["transactions on shared pools", ["test_reentry.py", "test_unguarded.py", "test_transactions.py"]],
] as const)("the Python package fences %s", { timeout }, async ([, files]) => {
  expect(await runSuite([...files])).toMatch(/^\d+ passed/m);
});
