/**
 * `walrus serve` and `walrus join-token`. `serve_options.ts` turns flags into a plan. `serve.ts`
 * runs a node by that plan, and is loaded only then. Uses `process/`, `workers/`, and `restore/`
 * for `--bootstrap`.
 *
 * @module
 */

export { makeServeCommand, planServe, type ServeFlags } from "./serve_options.ts";
