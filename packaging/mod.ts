/**
 * Builds release artifacts. `compile.ts` builds the executable `dist/walrus`, and `release/` builds
 * all files of a release, from the inputs that `install_tools.sh` pins.
 *
 * The build prefers `deno compile`. The other form is a small C launcher (`launcher/`) that embeds
 * the runtime, the bundled program and the io_uring shim, and extracts them on its first start.
 * `files/` has deployment and monitoring files for systemd, Docker, Prometheus and Grafana.
 * `chart/` is the Helm chart.
 * `smoke_check.ts` runs each executable before the build accepts it. Only tasks and tests import
 * this module.
 *
 * @module
 */

export { buildExecutable, type BuiltExecutable } from "./executable.ts";
