/**
 * `library_load.ts SOURCE DIRECTORY`: appends to the library of the source tree without sync, reads
 * the entries back, and prints both rates as JSON. Each run is a new process, so that two versions
 * share neither a heap nor a shim.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import type * as Library from "../../storage/library/mod.ts";
import { print } from "../../world/real/mod.ts";

const ENTRIES = 600_000;
const IN_FLIGHT = 4000;
const READ_BYTES = 4 << 20;
/** Payloads of 500 to 1024 bytes, like those of the peers. */
const PAYLOADS = Array.from(
  { length: 525 },
  (_, index) => crypto.getRandomValues(new Uint8Array(500 + index)),
);

async function appendAll(walrus: Library.Walrus): Promise<void> {
  await Promise.all(Array.from({ length: IN_FLIGHT }, async (_, client) => {
    for (let turn = client; turn < ENTRIES; turn += IN_FLIGHT) {
      await walrus.appendForTopic("topic", PAYLOADS[turn % PAYLOADS.length]!);
    }
  }));
}

async function readAll(walrus: Library.Walrus): Promise<void> {
  for (let remaining = ENTRIES; remaining > 0;) {
    const { length } = await walrus.batchReadForTopic("topic", { maxBytes: READ_BYTES });
    assert(length > 0, `${remaining} entries are missing`);
    remaining -= length;
  }
}

async function rateOf(work: () => Promise<void>): Promise<number> {
  const startMs = performance.now();
  await work();
  return ENTRIES / (performance.now() - startMs) * 1000;
}

const [source, directory] = Deno.args;
const { Walrus }: typeof Library = await import(pathToFileURL(`${source}/mod.ts`).href);
const dataDir = await Deno.makeTempDir({ dir: directory! });
try {
  await using walrus = await Walrus.open({ dataDir, fsync: "none" });
  const appends = await rateOf(() => appendAll(walrus));
  const reads = await rateOf(() => readAll(walrus));
  print(JSON.stringify({ appends, reads }));
} finally {
  await Deno.remove(dataDir, { recursive: true });
}
