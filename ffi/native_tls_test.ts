/**
 * Tests the buffers of accepted TLS connections, which differ between native sockets and the
 * runtime's.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { Duplex } from "node:stream";
import { connect as connectTls } from "node:tls";
import { makeCertificates } from "../tests/cluster/certificates.ts";
import { inFolder, skippable, testThatNeeds, whyNotInstalled } from "../tests/helpers/world/mod.ts";
import { type Connection, type Listener, NetworkError, sleep } from "../world/mod.ts";
import { KEEP_ALIVE_MS, RealClock, RealNetwork } from "../world/real/mod.ts";
import { buildShim, NativeNetwork, Reactor } from "./mod.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** Exceeds the kernel's buffers of a connection. */
const FLOOD_BYTES = 48 * MIB;
const built = await buildShim();
const clock = new RealClock();

interface Server {
  network: RealNetwork;
  listener: Listener;
}

/** Registers the test for both kinds of sockets. */
function test(title: string, run: (server: Server) => Promise<void>): void {
  const runOver = (tcp?: NativeNetwork) =>
    inFolder(async (folder) => {
      const files = await makeCertificates(folder);
      const text = Deno.readTextFileSync;
      const identity = { certificate: text(files.certificate), key: text(files.key) };
      const network = new RealNetwork({ identity, authorities: [text(files.authority)] }, tcp);
      const listener = await network.listen({ host: "127.0.0.1", port: 0 });
      await run({ network, listener }).finally(() => listener.close());
    });
  testThatNeeds("openssl")(`TLS over the runtime's sockets ${title}`, () => runOver());
  const whyNot = built.ok ? whyNotInstalled("openssl") : built.reason;
  Deno.test(skippable(`TLS over native sockets ${title}`, whyNot), async () => {
    assert(built.ok);
    const reactor = Reactor.open(built.path, clock);
    await runOver(new NativeNetwork(reactor, { clock, keepAliveMs: KEEP_ALIVE_MS }))
      .finally(() => reactor.close());
  });
}

async function pairOf({ listener, network }: Server): Promise<[Connection, Connection]> {
  const accepting = listener.accept();
  return [await network.connect(listener.address, { timeoutMs: 60_000 }), (await accepting)!];
}

/** Reads with buffers of many sizes, and waits between reads so that the stream pauses. */
async function expectSlowly(connection: Connection, expected: Buffer): Promise<void> {
  const sizes = [1, 300 * KIB, 16 * KIB, 7, 64 * KIB + 1, MIB, 2 * KIB];
  for (let at = 0, reads = 0; at < expected.length; reads++) {
    const into = Buffer.alloc(sizes[reads % sizes.length]!);
    const count = await connection.read(into);
    assert.ok(count !== null, `the stream ended at byte ${at}`);
    if (reads % 3 === 0) await sleep(clock, 2);
    const wanted = Buffer.concat([expected.subarray(at, at + count)], into.length);
    assert.ok(into.equals(wanted), `the read at byte ${at} differs`);
    at += count;
  }
}

test("keeps the bytes of concurrent slow readers intact", async (server) => {
  const pairs: [Connection, Connection][] = [];
  while (pairs.length < 4) pairs.push(await pairOf(server));
  const transfer = async (from: Connection, to: Connection) => {
    const bytes = randomBytes(6 * MIB);
    await Promise.all([from.write(bytes), expectSlowly(to, bytes)]);
    assert.equal(bytes.length, 6 * MIB, "the writer's buffer is not freed");
  };
  await Promise.all(pairs.flatMap(([a, b]) => [transfer(a, b), transfer(b, a)]));
  await closeAll(pairs.flat());
});

test("bounds the unread bytes after large reads", async (server) => {
  const [client, accepted] = await pairOf(server);
  const writing = client.write(new Uint8Array(FLOOD_BYTES)).catch(() => {});
  const into = new Uint8Array(MIB);
  for (let reads = 0; reads < 20; reads++) {
    await accepted.read(into);
    await accepted.read(into.subarray(0, 100 * KIB));
    await sleep(clock, 10);
  }
  // A closed connection returns only what it has already decrypted.
  await closeAll([accepted]);
  let unreadBytes = 0;
  while (true) {
    const count = await accepted.read(into);
    if (count === null) break;
    unreadBytes += count;
  }
  assert.ok(unreadBytes <= 96 * KIB, `${unreadBytes} bytes`);
  client.close();
  await writing;
});

/** Connects a client that can also write to the TCP connection below TLS. */
async function connectLayers(listener: Listener) {
  const tcp = connect(listener.address).on("error", () => {});
  // This stream keeps the TCP connection open when TLS ends.
  const socket = new Duplex({ read() {}, write: (bytes, _, done) => tcp.write(bytes, done) });
  tcp.on("data", (bytes) => socket.push(bytes));
  const tls = connectTls({ socket, rejectUnauthorized: false });
  tls.on("error", () => {});
  const [accepted] = await Promise.all([listener.accept(), once(tls, "secureConnect")]);
  return { accepted: accepted!, tcp, tls };
}

test("closes the connection after an invalid record", async ({ listener }) => {
  const { accepted, tcp, tls } = await connectLayers(listener);
  tls.write("a");
  assert.equal(await accepted.read(new Uint8Array(1)), 1);
  const error = await new Promise((resolve) => tcp.write(new Uint8Array(FLOOD_BYTES), resolve));
  assert.ok(error instanceof Error, "it is not read into memory");
  await assert.rejects(accepted.read(new Uint8Array(1)), NetworkError);
  for (const one of [tls, tcp]) one.destroy();
  await closeAll([accepted]);
});

test("stops reading after close_notify", async ({ listener }) => {
  const { accepted, tcp, tls } = await connectLayers(listener);
  tls.end();
  assert.equal(await accepted.read(new Uint8Array(1)), null);
  let isWritten = false;
  tcp.write(new Uint8Array(FLOOD_BYTES), () => isWritten = true);
  await sleep(clock, 700);
  assert.ok(!isWritten, "it is not read into memory");
  for (const one of [tls, tcp]) one.destroy();
  await closeAll([accepted]);
});

/** TLS closes its socket asynchronously, and needs the reactor for that. */
async function closeAll(connections: readonly Connection[]): Promise<void> {
  for (const connection of connections) connection.close();
  await sleep(clock, 20);
}
