import assert from "node:assert/strict";
import { NO_QUOTA, type Quota } from "../common/mod.ts";
import type { Connection } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { UserQuotas } from "../quotas/mod.ts";
import { ClientConnection } from "./client_connection.ts";

/** A client that always has something to send, and reads everything at once. */
class Greedy implements Connection {
  readonly remote = "10.0.0.7:1";
  isClosed = false;
  read(into: Uint8Array): Promise<number | null> {
    return Promise.resolve(this.isClosed ? null : into.length);
  }
  write(): Promise<void> {
    return Promise.resolve();
  }
  close(): void {
    this.isClosed = true;
  }
}

function make(quotas: Record<string, Quota>) {
  const clock = new SimClock();
  const userQuotas = new UserQuotas({ clock, quotaOf: (user) => quotas[user] ?? null });
  const connect = (user: string) => connectAs(() => user);
  const connectAs = (user: () => string | null) =>
    new ClientConnection(new Greedy(), { clock, quotas: userQuotas, user });
  /** Serves requests for a second, and returns how many. */
  const serve = async (
    connections: ClientConnection[],
    { requestBytes = 1, responseBytes = 1, forMs = 10_000 },
  ) => {
    const endMs = clock.nowMs() + forMs;
    let count = 0;
    const served = Promise.all(connections.map(async (connection) => {
      while (await connection.read(new Uint8Array(requestBytes)) !== null) {
        if (clock.nowMs() >= endMs) return;
        count++;
        await connection.write(new Uint8Array(responseBytes));
        await new Promise<void>((resolve) => clock.after(1, resolve));
      }
    }));
    await clock.settle(served);
    return count;
  };
  return { clock, connect, connectAs, serve };
}

Deno.test("ClientConnection holds a user to its quota, over all its connections", async () => {
  for (const way of ["in", "out"] as const) {
    const limit = `${way}BytesPerSecond` as const;
    const { connect, serve } = make({ alice: { ...NO_QUOTA, [limit]: 10_000 } });
    const bytes = way === "in" ? { requestBytes: 1000 } : { responseBytes: 1000 };
    // Ten seconds, and what a user may use at once.
    const count = await serve([connect("alice"), connect("alice")], bytes);
    assert.ok(count >= 100 && count <= 115, `${count}`);
  }
});

Deno.test("ClientConnection lets a long request through, and tells how long the next one waits", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, inBytesPerSecond: 1000 } });
  const connection = connect("alice");
  // Two reads of one request: it isn't delayed in the middle.
  await clock.settle(connection.read(new Uint8Array(3000)));
  await clock.settle(connection.read(new Uint8Array(3000)));
  assert.equal(clock.nowMs(), 0);
  assert.equal(connection.delayMs(10), 5000);
  await connection.write(new Uint8Array(10));
  await clock.settle(connection.read(new Uint8Array(1)));
  assert.equal(clock.nowMs(), 5000);
});

Deno.test("ClientConnection ends a delay when it is closed, or the quota is taken away", async () => {
  const quotas = { alice: { ...NO_QUOTA, inBytesPerSecond: 1 } };
  const { clock, connect } = make(quotas);
  const [closed, freed] = [connect("alice"), connect("alice")];
  await clock.settle(closed.read(new Uint8Array(1_000_000)));
  for (const connection of [closed, freed]) await connection.write(new Uint8Array(1));
  const ended = closed.read(new Uint8Array(1));
  const read = freed.read(new Uint8Array(1));
  await clock.runFor(10);
  assert.ok(closed.isDelayed);
  closed.close();
  assert.equal(await clock.settle(ended), null);
  assert.ok(clock.nowMs() < 100);
  quotas.alice = NO_QUOTA as typeof quotas.alice;
  assert.equal(await clock.settle(read), 1);
  assert.ok(clock.nowMs() < 2000);
});

Deno.test("ClientConnection.letPass() lets reads begin until a request comes that the quota applies to", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, outBytesPerSecond: 1000 } });
  const [member, consumer] = [connect("alice"), connect("alice")];
  for (const connection of [member, consumer]) await connection.write(new Uint8Array(20_500));
  for (let heartbeats = 0; heartbeats < 3; heartbeats++) {
    member.letPass();
    await clock.settle(member.read(new Uint8Array(1)));
  }
  await clock.settle(member.read(new Uint8Array(1)));
  assert.equal(clock.nowMs(), 0);
  await clock.settle(member.endPass()!);
  assert.equal(clock.nowMs(), 40_000);
});

Deno.test("ClientConnection.awaitQuota() also delays the first request of a new connection", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, inBytesPerSecond: 1000 } });
  await clock.settle(connect("alice").read(new Uint8Array(6000)));
  await clock.settle(connect("alice").awaitQuota());
  assert.equal(clock.nowMs(), 5000);
  await clock.settle(connect("bob").awaitQuota());
  assert.equal(clock.nowMs(), 5000);
});

Deno.test("ClientConnection counts a request that says only with its last bytes who sends it", async () => {
  const { clock, connect, connectAs } = make({
    alice: { ...NO_QUOTA, inBytesPerSecond: 1000 },
  });
  await clock.settle(connect("alice").read(new Uint8Array(1)));
  let user: string | null = null;
  const connection = connectAs(() => user);
  // Nobody's: it is answered before anyone logs in.
  await clock.settle(connection.read(new Uint8Array(6000)));
  await connection.write(new Uint8Array(1));
  await clock.settle(connection.read(new Uint8Array(5999)));
  user = "alice";
  await clock.settle(connection.awaitQuota());
  assert.equal(clock.nowMs(), 5000);
});
