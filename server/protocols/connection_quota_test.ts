import assert from "node:assert/strict";
import { NO_QUOTA, type Quota } from "../common/mod.ts";
import type { Connection } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { UserQuotas } from "../quotas/mod.ts";
import { ClientConnection } from "./client_connection.ts";

/** A client that always has data to send and reads all responses immediately. */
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
  /** Serves requests for one second and returns their number. */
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

Deno.test("ClientConnection enforces a user's quota across all its connections", async () => {
  for (const way of ["producer", "consumer"] as const) {
    const limit = `${way}ByteRate` as const;
    const { connect, serve } = make({ alice: { ...NO_QUOTA, [limit]: 10_000 } });
    const bytes = way === "producer" ? { requestBytes: 1000 } : { responseBytes: 1000 };
    // Ten seconds of quota, plus the burst allowance.
    const count = await serve([connect("alice"), connect("alice")], bytes);
    assert.ok(count >= 100 && count <= 115, `${count}`);
  }
});

Deno.test("ClientConnection accepts a large request and reports the throttle time of the next one", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, producerByteRate: 1000 } });
  const connection = connect("alice");
  // The request takes two reads, and is not throttled between them.
  await clock.settle(connection.read(new Uint8Array(3000)));
  await clock.settle(connection.read(new Uint8Array(3000)));
  assert.equal(clock.nowMs(), 0);
  assert.equal(connection.delayMs(10), 5000);
  await connection.write(new Uint8Array(10));
  await clock.settle(connection.read(new Uint8Array(1)));
  assert.equal(clock.nowMs(), 5000);
});

Deno.test("ClientConnection stops throttling when it is closed or the quota is removed", async () => {
  const quotas = { alice: { ...NO_QUOTA, producerByteRate: 1 } };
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

Deno.test("ClientConnection.beginExemption() exempts reads until a request arrives that is subject to the quota", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, consumerByteRate: 1000 } });
  const [member, consumer] = [connect("alice"), connect("alice")];
  for (const connection of [member, consumer]) await connection.write(new Uint8Array(20_500));
  for (let heartbeats = 0; heartbeats < 3; heartbeats++) {
    member.beginExemption();
    await clock.settle(member.read(new Uint8Array(1)));
  }
  await clock.settle(member.read(new Uint8Array(1)));
  assert.equal(clock.nowMs(), 0);
  await clock.settle(member.endExemption()!);
  assert.equal(clock.nowMs(), 40_000);
});

Deno.test("ClientConnection.awaitQuota() also throttles the first request of a new connection", async () => {
  const { clock, connect } = make({ alice: { ...NO_QUOTA, producerByteRate: 1000 } });
  await clock.settle(connect("alice").read(new Uint8Array(6000)));
  await clock.settle(connect("alice").awaitQuota());
  assert.equal(clock.nowMs(), 5000);
  await clock.settle(connect("bob").awaitQuota());
  assert.equal(clock.nowMs(), 5000);
});

Deno.test("ClientConnection charges a request whose user is known only after its last bytes", async () => {
  const { clock, connect, connectAs } = make({
    alice: { ...NO_QUOTA, producerByteRate: 1000 },
  });
  await clock.settle(connect("alice").read(new Uint8Array(1)));
  let user: string | null = null;
  const connection = connectAs(() => user);
  // This request is charged to no user, because its response is sent before any login.
  await clock.settle(connection.read(new Uint8Array(6000)));
  await connection.write(new Uint8Array(1));
  await clock.settle(connection.read(new Uint8Array(5999)));
  user = "alice";
  await clock.settle(connection.awaitQuota());
  assert.equal(clock.nowMs(), 5000);
});
