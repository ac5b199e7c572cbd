import assert from "node:assert/strict";
import { NetworkError, sleep } from "../../world/mod.ts";
import { connectedEnds } from "../../tests/helpers/world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MemoryPool } from "../common/mod.ts";
import { UserQuotas } from "../quotas/mod.ts";
import { ADMISSION_TIMEOUT_MS } from "./memory_gate.ts";
import { ClientConnection, WRITE_CHUNK_BYTES } from "./client_connection.ts";
import { FakeConnection } from "../../tests/helpers/text/mod.ts";

/** A text protocol response. */
function response(text: string): Uint8Array {
  return new Uint8Array([text.length, 0, 0, 0, ...new TextEncoder().encode(text)]);
}

async function turn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

Deno.test("ClientConnection serializes concurrent writes", async () => {
  const below = new FakeConnection(); // throws on concurrent writes
  const connection = new ClientConnection(below);
  below.isReadPaused = true;
  const written = Promise.all(["a", "b", "c"].map((text) => connection.write(response(text))));
  await turn();
  assert.deepEqual([connection.isWriting, connection.writes], [true, 0]);
  below.resumeReading();
  await written;
  assert.deepEqual(below.responses, ["a", "b", "c"]);
  assert.deepEqual([connection.isWriting, connection.writes], [false, 3]);
});

Deno.test("ClientConnection.end() closes after the final message and rejects later writes", async () => {
  const below = new FakeConnection();
  const connection = new ClientConnection(below);
  connection.end(response("too late"));
  await assert.rejects(connection.write(response("OK")), NetworkError);
  await turn();
  assert.deepEqual(below.responses, ["too late"]);
  assert.ok(below.isClosed);
});

Deno.test("ClientConnection.end() closes immediately if an earlier write is pending", async () => {
  for (const first of ["write", "end"] as const) {
    const below = new FakeConnection();
    const connection = new ClientConnection(below);
    below.isReadPaused = true;
    connection[first](response("a"))?.catch(() => {});
    await turn();
    assert.ok(!below.isClosed && connection.isWriting);
    connection.end(response("too late"));
    assert.ok(below.isClosed);
    await turn();
    assert.deepEqual(below.responses, []);
  }
});

Deno.test("ClientConnection counts each chunk of a large write, so a slow client doesn't appear stalled", async () => {
  const seen: number[][] = [];
  const connection = new ClientConnection(Object.assign(new FakeConnection(), {
    write: ({ length }: Uint8Array) => {
      seen.push([length, connection.writes]);
      return Promise.resolve();
    },
  }));
  await connection.write(new Uint8Array(2.5 * 1024 * 1024));
  assert.deepEqual(seen, [[1024 * 1024, 0], [1024 * 1024, 1], [512 * 1024, 2]]);
});

Deno.test("ClientConnection returns pushed-back bytes in last-in, first-out order", async () => {
  const below = new FakeConnection();
  const connection = new ClientConnection(below);
  connection.unread(Uint8Array.of(3, 4));
  connection.unread(Uint8Array.of(1, 2));
  below.send(Uint8Array.of(5));
  const into = new Uint8Array(3);
  const read: number[] = [];
  while (read.length < 5) read.push(...into.subarray(0, await connection.read(into) ?? 0));
  assert.deepEqual(read, [1, 2, 3, 4, 5]);
});

Deno.test("ClientConnection is evicted for another user if a throttled lookup holds its memory", async () => {
  const clock = new SimClock();
  const pool = new MemoryPool(100, clock);
  const quotas = new UserQuotas({ clock, quotaOf: () => null });
  quotas.lookupWaitMs = () => 60_000;
  const socket = { ...connectedEnds()[0], close: () => {} };
  const connection = new ClientConnection(socket, { clock, quotas, user: () => "in debt" });
  const { release } = pool.charge(80, connection.claimant(0));
  connection.awaitLookup(80)!.then(release);
  await clock.runFor(30_000);
  assert.equal(pool.usedBytes, 80);
  await clock.settle(pool.reserve(70, { owner: "other", timeoutMs: ADMISSION_TIMEOUT_MS }));
  assert.equal(pool.usedBytes, 70);
});

Deno.test("ClientConnection is evicted for another user if it stops reading, but not if it reads slowly", async () => {
  const isEvicted = async (pieceMs: number) => {
    const clock = new SimClock();
    const pool = new MemoryPool(100, clock);
    const quotas = new UserQuotas({ clock, quotaOf: () => null });
    let wasEvicted = false;
    const socket = { ...connectedEnds()[0], write: () => sleep(clock, pieceMs), close: () => {} };
    const connection = new ClientConnection(socket, {
      clock,
      quotas,
      user: () => "slow",
      onEvicted: () => wasEvicted = true,
    });
    pool.charge(80, connection.claimant(0));
    connection.write(new Uint8Array(8 * WRITE_CHUNK_BYTES));
    await clock.settle(assert.rejects(pool.reserve(70, { owner: "other", timeoutMs: 5000 })));
    return wasEvicted;
  };
  assert.equal(await isEvicted(60_000), true);
  assert.equal(await isEvicted(1500), false);
});
