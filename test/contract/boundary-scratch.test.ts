import { makeScratch } from "../../src/dev/scratch.ts";
import { boundaryContract } from "./boundary.ts";

boundaryContract(async () => {
  const scratch = makeScratch();
  return {
    boundary: scratch.boundary("shop/orders"),
    write: async (token) => scratch.write("shop/orders", token, "value") === "written",
  };
});
