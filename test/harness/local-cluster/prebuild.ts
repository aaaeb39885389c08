/** Builds any missing test cluster binaries. Intended to run in the background. */
import { findAssets } from "./api.ts";
import { buildTools } from "./build.ts";

const quiet = () => {};
await findAssets(quiet);
await buildTools(quiet);
