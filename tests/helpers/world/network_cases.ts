/**
 * Contract tests for every implementation of {@link Network} over real TCP.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { connect } from "node:net";
import { type Connection, type Network, NetworkError } from "../../../world/mod.ts";
import { skippable } from "./skippable.ts";

const local = { host: "127.0.0.1", port: 0 };
const soon = { timeoutMs: 60_000 };

function hasCode(code: string, text: RegExp) {
  return (error: unknown) =>
    error instanceof NetworkError && error.code === code && text.test(error.message);
}

/** Returns the client and server ends of a new connection. */
async function pairOf(network: Network): Promise<[client: Connection, server: Connection]> {
  const listener = await network.listen(local);
  const [client, server] = await Promise.all([
    network.connect(listener.address, soon),
    listener.accept(),
  ]);
  listener.close();
  return [client, server!];
}

function receive(connection: Connection, into: Uint8Array): Promise<number | null> {
  return new Promise((resolve) => connection.direct!.receive(into, resolve));
}

/**
 * Registers the tests. `open` creates a network and a function that closes it. For `whyNot`, see
 * {@link skippable}. `isDirect` specifies whether the connections support synchronous I/O.
 */
export function testNetwork(
  name: string,
  open: () => Promise<{ network: Network; close: () => void }>,
  { whyNot = null, isDirect = false }: { whyNot?: string | null; isDirect?: boolean } = {},
): void {
  const test = (title: string, run: (network: Network) => Promise<void>) =>
    Deno.test({
      ...skippable(`${name} ${title}`, whyNot),
      fn: async () => {
        const { network, close } = await open();
        try {
          await run(network);
        } finally {
          close();
        }
      },
    });

  test("transfers bytes in both directions, followed by EOF", async (network) => {
    const listener = await network.listen(local);
    const [client, server] = await Promise.all([
      network.connect(listener.address, soon),
      listener.accept(),
    ]);
    const large = new Uint8Array(5_000_000).map((_, i) => i % 251);
    const writing = client.write(large).then(() => client.close());
    const into = new Uint8Array(large.length);
    let filled = 0;
    for (
      let got = await server!.read(into);
      got !== null;
      got = filled < into.length ? await server!.read(into.subarray(filled)) : null
    ) filled += got;
    await writing;
    assert.ok(filled === large.length && into.every((byte, i) => byte === large[i]));
    assert.equal(await server!.read(new Uint8Array(1)), null);
    server!.close();
    server!.close();
    listener.close();
  });

  test("reports a port in use and a non-local address", async (network) => {
    const listener = await network.listen(local);
    await assert.rejects(
      network.listen(listener.address),
      hasCode("AddressInUse", /port is in use/),
    );
    await assert.rejects(
      network.listen({ host: "192.0.2.1", port: 0 }),
      hasCode("AddressNotAvailable", /not available on this host/),
    );
    listener.close();
    listener.close();
    await assert.rejects(network.connect(listener.address, soon), hasCode("Refused", /refused/));
  });

  test("cancels pending accepts and reads on close", async (network) => {
    const listener = await network.listen(local);
    const accepting = listener.accept();
    const client = await network.connect(listener.address, soon);
    const server = await accepting;
    const reading = server!.read(new Uint8Array(1));
    server!.close();
    assert.equal(await reading, null);
    await assert.rejects(server!.write(new Uint8Array(1)), NetworkError);
    client.close();
    const pending = listener.accept();
    listener.close();
    assert.equal(await pending, null);
  });

  test("accepts a client after others disconnected before they were accepted", async (network) => {
    const listener = await network.listen(local);
    for (let gone = 0; gone < 5; gone++) {
      const socket = connect(listener.address);
      await new Promise<void>((resolve) => socket.once("connect", resolve));
      socket.resetAndDestroy();
      await new Promise<void>((resolve) => socket.once("close", () => resolve()));
    }
    const client = await network.connect(listener.address, soon);
    const server = await listener.accept();
    await client.write(new Uint8Array([7]));
    const into = new Uint8Array(1);
    assert.equal(await server!.read(into), 1);
    assert.equal(into[0], 7);
    for (const one of [client, server!, listener]) one.close();
  });

  test("enables keepalive on both ends of a connection", async (network) => {
    if (Deno.build.os !== "linux") return;
    const listener = await network.listen(local);
    const client = await network.connect(listener.address, soon);
    const server = await listener.accept();
    const port = listener.address.port.toString(16).toUpperCase().padStart(4, "0");
    const sockets = (await Deno.readTextFile("/proc/net/tcp")).split("\n")
      .map((line) => line.trim().split(/\s+/))
      .filter(([, own, other, state]) => state === "01" && `${own} ${other}`.includes(`:${port}`));
    const timers = sockets.map(([, , , , , timer]) => timer!.slice(0, 2));
    assert.deepEqual(timers, ["02", "02"]); // 02: keepalive
    for (const one of [client, server!, listener]) one.close();
  });

  test("reads buffered data into a small buffer, followed by EOF", async (network) => {
    const [client, server] = await pairOf(network);
    await client.write(new Uint8Array([1, 2, 3, 4, 5]));
    client.close();
    const into = new Uint8Array(2);
    const seen: number[] = [];
    while (true) {
      const count = await server.read(into);
      if (count === null) break;
      seen.push(...into.subarray(0, count));
    }
    assert.deepEqual(seen, [1, 2, 3, 4, 5]);
    assert.equal(await server.read(into), null);
    server.close();
  });

  test("still sends to a client that has half-closed the connection", async (network) => {
    const listener = await network.listen(local);
    const socket = connect({ ...listener.address, allowHalfOpen: true });
    const server = await listener.accept();
    socket.end("x");
    const into = new Uint8Array(4);
    assert.equal(await server!.read(into), 1);
    assert.equal(await server!.read(into), null);
    const received = new Promise<string>((resolve) =>
      socket.once("data", (data) => resolve(`${data}`))
    );
    await server!.write(new TextEncoder().encode("answer"));
    assert.equal(await received, "answer");
    server!.close();
    listener.close();
    await new Promise<void>((resolve) => socket.once("close", () => resolve()));
  });

  test("reports a reset connection to its reader and its writer", async (network) => {
    const listener = await network.listen(local);
    const socket = connect(listener.address);
    const server = await listener.accept();
    const reading = server!.read(new Uint8Array(1));
    // A socket that is still in the connecting state closes without a reset.
    while (socket.connecting) await new Promise((resolve) => setTimeout(resolve, 1));
    socket.resetAndDestroy();
    await assert.rejects(
      reading,
      hasCode("Other", /^Connection with 127\.0\.0\.1:\d+ failed: .*reset/i),
    );
    await assert.rejects(server!.write(new Uint8Array(1)), NetworkError);
    server!.close();
    listener.close();
  });

  test("blocks a write while the client doesn't read, until the connection is closed", async (network) => {
    const [client, server] = await pairOf(network);
    const large = new Uint8Array(32 * 1024 * 1024);
    let isSettled = false;
    const writing = server.write(large).finally(() => isSettled = true);
    writing.catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 50));
    assert.equal(isSettled, false);
    server.close();
    await assert.rejects(writing, NetworkError);
    client.close();
  });

  if (isDirect) {
    test("receives and sends synchronously", async (network) => {
      const [client, server] = await pairOf(network);
      const into = new Uint8Array(4);
      const received = receive(server, into);
      await client.write(new Uint8Array([1, 2, 3, 4, 5]));
      assert.equal(await received, 4);
      assert.equal(await receive(server, into), 1);
      assert.equal(server.direct!.send(new Uint8Array([6, 7])), 2);
      assert.equal(await client.read(into), 2);
      assert.deepEqual([...into], [6, 7, 3, 4]);
      client.close();
      assert.equal(await receive(server, into), null);
      server.close();
      assert.equal(await receive(server, into), null);
      assert.equal(server.direct!.send(into), 0);
    });

    test("sends chunks synchronously until the buffer is full, then asynchronously", async (network) => {
      const [client, server] = await pairOf(network);
      const long = new Uint8Array(8 * 1024 * 1024).map((_, i) => i % 251);
      const parts = [Uint8Array.of(1, 2), new Uint8Array(0), long.subarray(7), Uint8Array.of(3)];
      const all = Buffer.concat(parts);
      const sent = server.direct!.sendParts?.(parts) ?? 0;
      const writing = server.write(all.subarray(sent)).then(() => server.close());
      assert.equal(server.direct!.sendParts?.(parts) ?? 0, 0, "nothing passes a write that waits");
      const got = Buffer.alloc(all.length + 1);
      let at = 0;
      while (true) {
        const count = await client.read(got.subarray(at));
        if (count === null) break;
        at += count;
      }
      assert.ok(all.equals(got.subarray(0, at)));
      await writing;
      client.close();
    });

    test("writes partially if the buffer is full, and the remainder asynchronously", async (network) => {
      const [client, server] = await pairOf(network);
      const large = new Uint8Array(32 * 1024 * 1024).map((_, i) => i % 251);
      const sent = server.direct!.send(large);
      assert.ok(sent > 0 && sent < large.length, `${sent} bytes`);
      assert.equal(server.direct!.send(large.subarray(sent)), 0);
      const writing = server.write(large.subarray(sent)).then(() => server.close());
      const into = new Uint8Array(1024 * 1024);
      let at = 0;
      while (true) {
        const count = await client.read(into);
        if (count === null) break;
        for (let i = 0; i < count; i++) {
          if (into[i] !== (at + i) % 251) assert.fail(`byte ${at + i}`);
        }
        at += count;
      }
      await writing;
      assert.equal(at, large.length);
      client.close();
    });

    test("cancels a receive when the connection is closed or reset", async (network) => {
      const [client, server] = await pairOf(network);
      const closed = receive(client, new Uint8Array(1));
      client.close();
      assert.equal(await closed, null);
      server.close();
      const listener = await network.listen(local);
      const socket = connect(listener.address);
      const other = (await listener.accept())!;
      const reset = receive(other, new Uint8Array(1));
      while (socket.connecting) await new Promise((resolve) => setTimeout(resolve, 1));
      socket.resetAndDestroy();
      assert.equal(await reset, null);
      assert.equal(other.direct!.send(new Uint8Array(1)), 0);
      await assert.rejects(other.write(new Uint8Array(1)), NetworkError);
      other.close();
      listener.close();
    });
  }

  test("doesn't starve other tasks while one client sends continuously", async (network) => {
    const [client, server] = await pairOf(network);
    const [other, otherServer] = await pairOf(network);
    let isOver = false;
    const flooding = (async () => {
      const chunk = new Uint8Array(1024 * 1024);
      while (!isOver) await client.write(chunk);
    })();
    const reading = (async () => {
      const into = new Uint8Array(4096);
      while (!isOver) await server.read(into);
    })();
    const into = new Uint8Array(1);
    for (let round = 0; round < 20; round++) {
      await other.write(into);
      assert.equal(await otherServer.read(into), 1);
      await otherServer.write(into);
      assert.equal(await other.read(into), 1);
    }
    isOver = true;
    await reading;
    for (const one of [server, client, other, otherServer]) one.close();
    await flooding.catch(() => {});
  });
}
