/**
 * `deno task release:freeze [--overwrite]` writes the test data of the version in `deno.json`. A
 * prerelease uses the folder of its final version.
 *
 * @module
 */

import { existsSync } from "node:fs";
import process from "node:process";
import { parseArgs } from "node:util";
import config from "../../deno.json" with { type: "json" };
import { freezeLibrary } from "./stored/library.ts";
import { freezeCluster } from "./stored/workload.ts";
import { freezeFormats } from "./formats/mod.ts";
import { publicNames } from "./public_names.ts";
import { folderOf, writeFrozen } from "./releases.ts";

const { values } = parseArgs({ args: Deno.args, options: { overwrite: { type: "boolean" } } });
const version = config.version.replace(/[-+].*/, "");
if (existsSync(folderOf(version)) && !values.overwrite) {
  process.stderr.write(
    `${version} is already frozen. Set a new version in deno.json, or add --overwrite if ${version} is not published.\n`,
  );
  Deno.exit(1);
}
writeFrozen(version, {
  cluster: await freezeCluster(),
  library: await freezeLibrary(),
  formats: await freezeFormats(),
  names: await publicNames(),
});
process.stdout.write(`Wrote tests/compatibility/releases/${version}/.\n`);
