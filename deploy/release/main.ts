/** `npm run release`: releases the checked-out commit without GitHub. */
import path from "node:path";
import { releaseVersion } from "../../src/api/release.ts";
import { reportErrors } from "./commands.ts";
import { parseOptions, usage } from "./options.ts";
import { publishRelease } from "./publish.ts";
import { readSource } from "./source.ts";
import { checkTools } from "./tools.ts";

const help = `usage: ${usage}

Builds the checked-out commit, pushes REGISTRY/fenceline and oci://REGISTRY/charts/fenceline, and writes
the release's files to release/${releaseVersion}. Run it again to finish an interrupted release.

  REGISTRY       HOST[:PORT][/PATH], such as registry.example.com/platform
  --plain-http   connect to the registry without TLS
  --output       write the files to this directory instead`;

reportErrors(() => {
  const options = parseOptions(process.argv.slice(2));
  if (options === "help") return console.log(help);
  checkTools();
  publishRelease(options, readSource(path.join(import.meta.dirname, "../.."), releaseVersion));
});
