import { makeScratch } from "../../src/dev/scratch.ts";
import { keyedBoundaryContract } from "./keyed-boundary.ts";

keyedBoundaryContract(async () => {
  const scratch = makeScratch();
  return {
    boundary: scratch.boundary("shop/accounts"),
    write: async (key, token) => scratch.write("shop/accounts", token, "value", key) === "written",
  };
});
