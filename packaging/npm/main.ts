/**
 * `deno task npm`: builds the npm packages into `dist/npm`, without the tools of a release.
 *
 * @module
 */

import { buildShim } from "../../ffi/mod.ts";
import { print } from "../../world/real/mod.ts";
import { DIST } from "../tools.ts";
import { buildNpmPackages } from "./packages.ts";

const shim = await buildShim();
if (!shim.ok) print(`The server package will not use io_uring: ${shim.reason}.`);
const shims = shim.ok ? { [Deno.build.arch]: shim.path } : {};
for (const path of await buildNpmPackages({ outputDir: `${DIST}/npm`, shims })) {
  print(`Built ${path}.`);
}
