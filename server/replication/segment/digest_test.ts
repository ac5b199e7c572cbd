import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf, crc32cByTables, type Log, type ReadResult } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { digestOf, SharedDigests } from "./digest.ts";

Deno.test("digestOf() throws if the log is truncated during the read", async () => {
  // Seed 3035 of the cluster simulation: the tail was truncated after the log end was read. Every
  // later read returned nothing, which caused an infinite busy loop.
  let reads = 0;
  const batch = batchOf(new Uint8Array([1]));
  const log = {
    name: "segment/t/1",
    startPosition: 0,
    endPosition: 2,
    endOffset: 2,
    sync: () => Promise.resolve(),
    read: (position: number): Promise<ReadResult> => {
      assert.ok(++reads < 10, "it reads forever");
      const run = position === 0 ? batch : { bytes: new Uint8Array(0), count: 0, entryCount: 0 };
      return Promise.resolve({
        ...run,
        firstPosition: position,
        firstOffset: position,
        isContinued: false,
      });
    },
  };
  await assert.rejects(digestOf(fake<Log>(log), crc32cByTables), /no log record at position 1/);
});

Deno.test("SharedDigests reads a log once for all requests during or shortly after the read", async () => {
  const clock = new SimClock();
  let reads = 0;
  const log = {
    startPosition: 0,
    endPosition: 1,
    endOffset: 1,
    damage: [] as Log["damage"],
    read: async () => {
      reads++;
      await sleep(clock, 100);
      return { ...batchOf(new Uint8Array([1])), firstPosition: 0 };
    },
  };
  const digests = new SharedDigests({ clock, crc32c: crc32cByTables });
  const ask = () => digests.of(fake<Log>(log));
  const first = ask();
  await clock.runFor(90);
  const second = ask();
  await clock.runFor(100);
  assert.deepEqual([await first, await ask()], [await second, await second]);
  assert.equal(reads, 1);
  log.damage = [{ firstPosition: 0, endPosition: 1, file: "data", fileOffset: 0 }];
  ask();
  assert.equal(reads, 2, "it must not say that the replica is whole");
  log.damage = [];
  await clock.runFor(201);
  ask();
  assert.equal(reads, 3, "the result is old");
});
