/**
 * The build stage of the `Dockerfile`: installs Walrus in the container's `/usr`, and checks it
 * there.
 *
 * @module
 */

import { buildUnpacked } from "./executable.ts";
import { mustPassSmokeCheck } from "./smoke_check.ts";
import { hostTarget } from "./target.ts";

if (import.meta.main) {
  await buildUnpacked(await hostTarget(), "/");
  await mustPassSmokeCheck("/usr/bin/walrus");
}
