import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { inFolder, seedsFrom, withinTime } from "../../tests/helpers/world/mod.ts";
import {
  type AcknowledgedEnds,
  mustHaveAll,
  WriterProcess,
} from "../../tests/sim/storage/writer_process.ts";

const LIFE_MS_MAX = 300;

for (const backend of ["auto", "file"]) {
  Deno.test(`LogStore retains acknowledged entries when its process is killed (${backend})`, () =>
    inFolder(async (directory) => {
      const ends: AcknowledgedEnds = new Map();
      const budget = { what: `killed writers (${backend})`, atLeast: 2, seconds: 3 };
      for (const _ of withinTime(seedsFrom(), budget)) {
        const writer = new WriterProcess({ directory, backend, ends });
        await writer.begun;
        await delay(Math.random() * LIFE_MS_MAX);
        await writer.kill();
        assert(await mustHaveAll(ends, { directory, backend }) > 0);
      }
    }));
}
