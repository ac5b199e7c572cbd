import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { inFolder, testRounds } from "../../tests/helpers/world/mod.ts";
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
      for (const _ of testRounds(3)) {
        const writer = new WriterProcess({ directory, backend, ends });
        await writer.begun;
        await delay(Math.random() * LIFE_MS_MAX);
        await writer.kill();
        assert(await mustHaveAll(ends, { directory, backend }) > 0);
      }
    }));
}
