/** Runs the CLI, and collects garbage on SIGUSR2 so that the benchmark can measure the live heap. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
process.on("SIGUSR2", () => {
  collect();
  console.error(`heap ${process.memoryUsage().heapUsed}`);
});
await import(new URL("../../../bin/fenceline.js", import.meta.url).href);
