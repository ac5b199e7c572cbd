/**
 * The program's entry point: `walrus serve`, `walrus cli`, `walrus bench`, `walrus verify`,
 * `walrus version`.
 *
 * @module
 */

import { start } from "./cli/mod.ts";

if (import.meta.main) Deno.exit(await start(Deno.args));
