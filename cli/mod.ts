/**
 * The `walrus` command line. It may use every other component. Only `main.ts` and the scripts in
 * `tools/` depend on it.
 *
 * | part | responsibility |
 * | ---- | -------------- |
 * | `start.ts`, `program.ts` | the entry function and the top-level commands |
 * | `serve/` | `walrus serve` |
 * | `shell/` | `walrus cli` |
 * | `bench/` | `walrus bench` |
 * | `restore/` | `walrus restore` |
 * | `inspect/` | `walrus verify`, `dump` and `check-bucket` |
 * | `workers/` | worker threads, and the process for schemas |
 * | `process/` | signals, memory and other limits of the process |
 * | `common/` | flag values, credentials, terminal output, the version and the data directory |
 *
 * @module
 */

export { start } from "./start.ts";
