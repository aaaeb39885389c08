/** Builds any missing test cluster binaries. Intended to run in the background. */
import { buildCoreDns, findAssets, installHelm } from "./binaries.ts";

const quiet = () => {};
await findAssets(quiet);
await installHelm();
await buildCoreDns(quiet);
