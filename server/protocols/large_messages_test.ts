import assert from "node:assert/strict";
import { RealClock } from "../../world/real/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MemoryPool, READ_BYTES_MAX, REQUEST_TIMEOUT_MS, UnavailableError } from "../common/mod.ts";
import type { Entries } from "../replication/mod.ts";
import { LargeMessages } from "./large_messages.ts";
import { idleConnection, testBudgets } from "../../tests/helpers/protocols/mod.ts";

const LONG_BYTES = 2 * READ_BYTES_MAX;
const READERS = 20;
/** Number of large messages that fit into one user's fair share of the pool. */
const CONCURRENCY = 4;

const turn = () => new Promise((resolve) => setImmediate(resolve));

function largeMessagesOf(largeMessages: MemoryPool): LargeMessages {
  const budgets = testBudgets(new SimClock(), { largeMessages });
  return new LargeMessages({ budgets, connection: idleConnection() });
}

Deno.test("LargeMessages.read() waits for memory for large messages, but not for small ones", async () => {
  const pool = new MemoryPool(4 / 3 * CONCURRENCY * LONG_BYTES + 1, new RealClock());
  const sessions = Array.from({ length: READERS }, () => largeMessagesOf(pool));
  const read = (lengthBytes: number) => (): Promise<Entries> =>
    Promise.resolve({ bytes: new Uint8Array(lengthBytes), count: 1 });
  const held: Entries[] = [];
  for (let round = 0; round < 3; round++) {
    const readers = sessions.map((session) =>
      session.read(read(LONG_BYTES)).then((entries) => held.push(entries))
    );
    for (let done = 0; done < READERS; done++) {
      await turn();
      assert.equal(held.length, Math.min(CONCURRENCY, READERS - done));
      assert.equal(
        (await largeMessagesOf(pool).read(read(100))).bytes.length,
        100,
      );
      held.shift()!.release!();
    }
    await Promise.all(readers);
  }
  assert.equal(pool.usedBytes, 0, "all of it was given back");
});

Deno.test("LargeMessages releases its reservation after a failed read, and tryAdmit() returns null without memory", async () => {
  const pool = new MemoryPool(LONG_BYTES, new RealClock());
  const session = largeMessagesOf(pool);
  const large: Entries = { bytes: new Uint8Array(LONG_BYTES), count: 1 };
  const first = session.tryAdmit(large);
  assert.equal(session.tryAdmit(large), null);
  first!.release!();
  (await session.read(() => Promise.resolve(large))).release!();
  await assert.rejects(session.read(() => Promise.reject(new Error("trimmed"))), /trimmed/);
  assert.equal(pool.usedBytes, 0);
});

Deno.test("LargeMessages.read() times out waiting for memory and unblocks the next reader", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(2 * LONG_BYTES, clock);
  const read = (lengthBytes: number) => (): Promise<Entries> =>
    Promise.resolve({ bytes: new Uint8Array(lengthBytes), count: 1 });
  const other = pool.charge(1.6 * LONG_BYTES, { owner: "other" });
  const session = largeMessagesOf(pool);
  const failed = assert.rejects(session.read(read(2 * LONG_BYTES)), UnavailableError);
  await clock.runFor(REQUEST_TIMEOUT_MS / 2);
  const small = largeMessagesOf(pool).read(read(LONG_BYTES));
  await clock.settle(failed);
  other.resize(LONG_BYTES);
  (await clock.settle(small)).release!();
  assert.equal((await session.read(read(100))).bytes.length, 100);
  other.release();
  assert.equal(pool.usedBytes, 0);
});
