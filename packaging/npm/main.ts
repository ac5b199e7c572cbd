/**
 * `deno task npm`: builds the npm packages into `dist/npm`, without the tools of a release. With
 * `--git`, it builds for `prepare.js`.
 *
 * @module
 */

import { buildShim } from "../../ffi/mod.ts";
import { print } from "../../world/real/mod.ts";
import { DIST } from "../tools.ts";
import { buildForGitInstall, buildNpmPackages } from "./packages.ts";

const shim = await buildShim();
if (!shim.ok) print(`The server package will not use io_uring: ${shim.reason}.`);
const shims = shim.ok ? { [Deno.build.arch]: shim.path } : {};
if (Deno.args.includes("--git")) await buildForGitInstall(shims);
else {
  for (const path of await buildNpmPackages({ outputDir: `${DIST}/npm`, shims })) {
    print(`Built ${path}.`);
  }
}
