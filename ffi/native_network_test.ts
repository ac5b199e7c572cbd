import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { type Clock, type Connection, sleep } from "../world/mod.ts";
import { skippable } from "../tests/helpers/world/mod.ts";
import { testNetwork } from "../tests/helpers/world/network_cases.ts";
import { KEEP_ALIVE_MS, RealClock } from "../world/real/mod.ts";
import { LARGE_SENDS_MAX, LARGE_UNSENT_BYTES_MAX, UNSENT_BYTES_MAX } from "./large_sends.ts";
import { buildShim, NativeNetwork, Reactor } from "./mod.ts";

const built = await buildShim();
const whyNot = built.ok ? null : built.reason;
const clock = new RealClock();

testNetwork("NativeNetwork", () => {
  if (!built.ok) throw new Error(built.reason);
  const reactor = Reactor.open(built.path, clock);
  const options = { clock, keepAliveMs: KEEP_ALIVE_MS };
  return Promise.resolve({
    network: new NativeNetwork(reactor, options),
    close: () => reactor.close(),
  });
}, { whyNot, isDirect: true });

Deno.test({
  ...skippable("NativeNetwork closes sockets that the system refuses to watch", whyNot),
  fn: async () => {
    assert(built.ok);
    const reactor = Reactor.open(built.path, clock);
    const network = new NativeNetwork(reactor, { clock, keepAliveMs: KEEP_ALIVE_MS });
    const listener = await network.listen({ host: "127.0.0.1", port: 0 });
    reactor.watch = () => {
      throw new Error("a limit is reached");
    };
    const client = await Deno.connect({ hostname: "127.0.0.1", port: listener.address.port });
    await assert.rejects(listener.accept(), /a limit is reached/);
    assert.equal(await client.read(new Uint8Array(1)), null);
    // Other tests open files in the same process, so check only this descriptor.
    const { sockets } = reactor;
    let opened = -1;
    const closed: number[] = [];
    const connect: typeof sockets.walrus_connect = (...args) =>
      opened = sockets.walrus_connect(...args);
    const close: typeof sockets.walrus_close = (fd) => {
      closed.push(fd);
      return sockets.walrus_close(fd);
    };
    const value = { ...sockets, walrus_connect: connect, walrus_close: close };
    Object.defineProperty(reactor, "sockets", { value });
    await assert.rejects(
      network.connect(listener.address, { timeoutMs: 60_000 }),
      /a limit is reached/,
    );
    assert.deepEqual(closed, [opened]);
    client.close();
    listener.close();
    reactor.close();
  },
});

Deno.test({
  ...skippable(
    "NativeNetwork.connect() tries a host's other addresses if the first does not respond",
    whyNot,
  ),
  fn: async () => {
    assert(built.ok);
    const reactor = Reactor.open(built.path, clock);
    const timeoutMs = 60_000;
    let tried = 0;
    // The first address gets half of the timeout, which expires immediately here.
    const after: Clock["after"] = (delayMs, task) => {
      if (tried === 1) assert(delayMs <= timeoutMs / 2, `${delayMs} ms`);
      return clock.after(tried === 1 ? 0 : delayMs, task);
    };
    const network = new NativeNetwork(reactor, {
      clock: Object.assign(new RealClock(), { after }),
      keepAliveMs: KEEP_ALIVE_MS,
    });
    const listener = await network.listen({ host: "127.0.0.1", port: 0 });
    const { sockets } = reactor;
    const find: typeof sockets.walrus_find = async (...args) => {
      const [, , addresses] = args;
      assert.equal(await sockets.walrus_find(...args), 1);
      (addresses as Uint8Array).copyWithin(128, 0, 128);
      return 2;
    };
    // A listening socket is never writable, which simulates an unresponsive peer.
    const connect: typeof sockets.walrus_connect = (...args) =>
      ++tried === 1
        ? sockets.walrus_listen(new TextEncoder().encode("127.0.0.1\0"), new Int32Array(1), 1)
        : sockets.walrus_connect(...args);
    const value = { ...sockets, walrus_find: find, walrus_connect: connect };
    Object.defineProperty(reactor, "sockets", { value });
    const connection = await network.connect(listener.address, { timeoutMs });
    assert.equal(tried, 2);
    connection.close();
    listener.close();
    reactor.close();
  },
});

/** Runs `use` with the given number of accepted connections and their clients. */
async function withConnections(
  count: number,
  use: (reactor: Reactor, accepted: Connection[], clients: Deno.Conn[]) => Promise<void>,
): Promise<void> {
  assert(built.ok);
  const reactor = Reactor.open(built.path, clock);
  const network = new NativeNetwork(reactor, { clock, keepAliveMs: KEEP_ALIVE_MS });
  const listener = await network.listen({ host: "127.0.0.1", port: 0 });
  const accepted: Connection[] = [];
  const clients: Deno.Conn[] = [];
  try {
    while (clients.length < count) {
      clients.push(await Deno.connect({ hostname: "127.0.0.1", port: listener.address.port }));
      accepted.push((await listener.accept())!);
    }
    await use(reactor, accepted, clients);
  } finally {
    for (const each of [...accepted, ...clients, listener, reactor]) each.close();
  }
}

Deno.test({
  ...skippable("NativeNetwork spreads the ends of many connections over several turns", whyNot),
  fn: () =>
    withConnections(100, async (reactor, accepted, clients) => {
      const turns = accepted.map((each) => each.read(new Uint8Array(1)).then(() => reactor.turns));
      for (const client of clients.splice(0)) client.close();
      const used = new Set(await Promise.all(turns)).size;
      assert(used >= 6, `${used} turns`);
    }),
});

Deno.test({
  ...skippable("NativeNetwork leaves the system little for a client that reads nothing", whyNot),
  fn: () =>
    withConnections(1, async (_reactor, [connection]) => {
      const piece = new Uint8Array(64 * 1024);
      // After the large sends, the normal limit applies again.
      let taken = connection!.direct!.sendParts!([new Uint8Array(UNSENT_BYTES_MAX + 1)]);
      for (let round = 0; round < 5; round++) {
        while (true) {
          const sent = connection!.direct!.send(piece);
          if (sent <= 0) break;
          taken += sent;
        }
        await sleep(clock, 10);
      }
      assert(taken < 1024 * 1024, `${taken} bytes`);
    }),
});

Deno.test({
  ...skippable("NativeNetwork counts no long parts that a reset has dropped", whyNot),
  fn: () =>
    withConnections(LARGE_SENDS_MAX + 1, async (_reactor, accepted, clients) => {
      const parts = [new Uint8Array(2 * LARGE_UNSENT_BYTES_MAX)];
      for (const connection of accepted) {
        assert(connection.direct!.sendParts!(parts) > 3 * UNSENT_BYTES_MAX);
        clients.shift()!.close(); // Closes with unread data.
        await connection.read(new Uint8Array(1)).catch(() => null);
        connection.close();
      }
    }),
});

Deno.test({
  ...skippable("NativeNetwork leaves the system long parts for only a few clients", whyNot),
  fn: () =>
    withConnections(LARGE_SENDS_MAX + 1, async (_reactor, accepted, clients) => {
      const parts = [new Uint8Array(2 * LARGE_UNSENT_BYTES_MAX)];
      const send = (index: number) => accepted[index]!.direct!.sendParts!(parts);
      const sent = Array.from({ length: LARGE_SENDS_MAX }, (_, index) => send(index));
      assert(sent.every((bytes) => bytes > 3 * UNSENT_BYTES_MAX), `${sent} bytes`);
      accepted[1]!.close();
      assert(send(LARGE_SENDS_MAX) < 3 * UNSENT_BYTES_MAX);
      const into = new Uint8Array(sent[0]!);
      for (let left = sent[0]!; left > 0;) left -= (await clients[0]!.read(into))!;
      assert(send(LARGE_SENDS_MAX) > 3 * UNSENT_BYTES_MAX, "the first one has made room");
    }),
});

Deno.test({
  ...skippable("NativeConnection.receiveNow() leaves a reset for the next read to report", whyNot),
  fn: async () => {
    assert(built.ok);
    const reactor = Reactor.open(built.path, clock);
    const network = new NativeNetwork(reactor, { clock, keepAliveMs: KEEP_ALIVE_MS });
    const listener = await network.listen({ host: "127.0.0.1", port: 0 });
    const client = connect(listener.address);
    const server = (await listener.accept())!;
    const into = new Uint8Array(2);
    assert.equal(server.direct!.receiveNow!(into), 0);
    client.write(Uint8Array.of(1, 2, 3, 4, 5, 6));
    assert.equal(await server.read(into), 2);
    const reading = server.read(into);
    assert.equal(server.direct!.receiveNow!(into), 0, "a pending read comes first");
    await reading;
    assert.deepEqual([server.direct!.receiveNow!(into), ...into], [2, 5, 6]);
    await once(client.resetAndDestroy(), "close");
    await sleep(clock, 10);
    assert.equal(server.direct!.receiveNow!(into), 0);
    await assert.rejects(server.read(into), /reset/i);
    for (const one of [server, listener, reactor]) one.close();
  },
});
