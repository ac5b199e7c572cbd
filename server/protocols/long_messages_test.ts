import assert from "node:assert/strict";
import { RealClock } from "../../world/real/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MemoryPool, READ_BYTES_MAX, REQUEST_TIMEOUT_MS, UnavailableError } from "../common/mod.ts";
import type { Entries } from "../replication/mod.ts";
import { LongMessages } from "./long_messages.ts";
import { idleConnection } from "../../tests/helpers/protocols/mod.ts";

const LONG_BYTES = 2 * READ_BYTES_MAX;
const READERS = 20;
/** How many of them fit into one user's part of the pool. */
const AT_ONCE = 4;

const turn = () => new Promise((resolve) => setImmediate(resolve));

Deno.test("LongMessages.read() makes readers of long messages wait for room, but not of short ones", async () => {
  const room = new MemoryPool(4 / 3 * AT_ONCE * LONG_BYTES + 1, new RealClock());
  const sessions = Array.from({ length: READERS }, () => new LongMessages(room, idleConnection()));
  const read = (lengthBytes: number) => (): Promise<Entries> =>
    Promise.resolve({ bytes: new Uint8Array(lengthBytes), count: 1 });
  const held: Entries[] = [];
  for (let round = 0; round < 3; round++) {
    const readers = sessions.map((session) =>
      session.read(read(LONG_BYTES)).then((entries) => held.push(entries))
    );
    for (let done = 0; done < READERS; done++) {
      await turn();
      assert.equal(held.length, Math.min(AT_ONCE, READERS - done));
      assert.equal(
        (await new LongMessages(room, idleConnection()).read(read(100))).bytes.length,
        100,
      );
      held.shift()!.release!();
    }
    await Promise.all(readers);
  }
  assert.equal(room.usedBytes, 0, "all of it was given back");
});

Deno.test("LongMessages releases its room after a failed read, and fitting() returns null without room", async () => {
  const room = new MemoryPool(LONG_BYTES, new RealClock());
  const session = new LongMessages(room, idleConnection());
  const long: Entries = { bytes: new Uint8Array(LONG_BYTES), count: 1 };
  const first = session.fitting(long);
  assert.equal(session.fitting(long), null);
  first!.release!();
  (await session.read(() => Promise.resolve(long))).release!();
  await assert.rejects(session.read(() => Promise.reject(new Error("trimmed"))), /trimmed/);
  assert.equal(room.usedBytes, 0);
});

Deno.test("LongMessages.read() fails if there is no room for a long time, and lets the next reader go on", async () => {
  const clock = new SimClock();
  const room = new MemoryPool(2 * LONG_BYTES, clock);
  const read = (lengthBytes: number) => (): Promise<Entries> =>
    Promise.resolve({ bytes: new Uint8Array(lengthBytes), count: 1 });
  const other = room.charge(1.6 * LONG_BYTES, "other");
  const session = new LongMessages(room, idleConnection());
  const failed = assert.rejects(session.read(read(2 * LONG_BYTES)), UnavailableError);
  await clock.runFor(REQUEST_TIMEOUT_MS / 2);
  const small = new LongMessages(room, idleConnection()).read(read(LONG_BYTES));
  await clock.settle(failed);
  other.resize(LONG_BYTES);
  (await clock.settle(small)).release!();
  assert.equal((await session.read(read(100))).bytes.length, 100);
  other.release();
  assert.equal(room.usedBytes, 0);
});
