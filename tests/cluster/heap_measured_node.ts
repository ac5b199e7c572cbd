/**
 * `walrus serve` with heap measurement. On SIGUSR2 it collects garbage and writes its heap size to
 * stderr. The size excludes compiled code, because JIT compilation is nondeterministic. Requires
 * `--expose-gc` in `DENO_V8_FLAGS`.
 *
 * @module
 */

import { getHeapSpaceStatistics } from "node:v8";
import { start } from "../../cli/mod.ts";
import { HEAP_LINE } from "./heap_bytes.ts";

/**
 * Number of collections needed to free all garbage. One collection can make more objects
 * unreachable.
 */
const COLLECTIONS = 3;
/** Matches the names of the heap spaces that contain compiled code. */
const CODE_SPACE = /code|trusted/;

Deno.addSignalListener("SIGUSR2", () => {
  const { gc } = globalThis as { gc?: () => void };
  for (let i = 0; i < COLLECTIONS; i++) gc!();
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => !CODE_SPACE.test(space_name));
  const bytes = spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0);
  const line = `${HEAP_LINE}${bytes}\n`;
  Deno.stderr.writeSync(new TextEncoder().encode(line));
});

Deno.exit(await start(Deno.args));
