import type { BoundaryDefinition } from "../definition.ts";
import { makeS3Driver } from "./driver.ts";

export const s3Definition: BoundaryDefinition = {
  start: makeS3Driver,
  metricLabel: "S3",
  installHint: "the controller creates head.json; check that nothing deletes it",
  installCommand: () => undefined,
};
