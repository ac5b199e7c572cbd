import assert from "node:assert/strict";
import fc from "fast-check";
import type { Connection, Listener } from "../network.ts";
import { ProxiedListener, TrustedProxies } from "./proxies.ts";

const SIGNATURE = [13, 10, 13, 10, 0, 13, 10, 81, 85, 73, 84, 10];
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytesOf = (text: string) => new TextEncoder().encode(text);

/** A connection that delivers `bytes` in chunks of these lengths, and then stays idle. */
function connectionFrom(remote: string, bytes: Uint8Array, pieces: number[] = []): Connection {
  let rest = bytes;
  return {
    remote,
    read: (into) => {
      const count = Math.min(rest.length, into.length, pieces.shift() ?? Infinity);
      into.set(rest.subarray(0, count));
      rest = rest.subarray(count);
      return Promise.resolve(count === 0 ? null : count);
    },
    write: () => Promise.resolve(),
    close: () => {},
  };
}

/** A listener that accepts these connections, and then blocks forever. */
function listenerOf(connections: Connection[]): Listener {
  return {
    address: { host: "n", port: 1 },
    accept: () => Promise.resolve(connections.shift() ?? new Promise<null>(() => {})),
    close: () => {},
  };
}

/** Returns the remote address that the node reports, and the bytes after the header. */
async function seen(connection: Connection): Promise<[remote: string, rest: string]> {
  const proxies = new TrustedProxies(["10.0.0.0/8"]);
  const client = await new ProxiedListener(listenerOf([connection]), proxies).accept();
  const rest: string[] = [];
  const into = new Uint8Array(7);
  while (true) {
    const count = await client!.read(into);
    if (count === null) break;
    rest.push(textOf(into.subarray(0, count)));
  }
  return [client!.remote, rest.join("")];
}

function binaryHead(family: number, addresses: number[], command = 0x21): Uint8Array {
  return Uint8Array.of(...SIGNATURE, command, family, 0, addresses.length, ...addresses);
}

const HEADS: [head: Uint8Array, remote: string][] = [
  [bytesOf("PROXY TCP4 203.0.113.7 10.0.0.2 4711 8080\r\n"), "203.0.113.7:4711"],
  [bytesOf("PROXY TCP6 2001:db8::7 fd00::2 4711 8080\r\n"), "[2001:db8::7]:4711"],
  [bytesOf("PROXY UNKNOWN\r\n"), "10.0.0.1:5"],
  [bytesOf("PROXY UNKNOWN ffff:: ffff:: 1 2\r\n"), "10.0.0.1:5"],
  [
    binaryHead(0x11, [203, 0, 113, 7, 10, 0, 0, 2, 0x12, 0x67, 0x1f, 0x90]),
    "203.0.113.7:4711",
  ],
  [
    binaryHead(0x21, [
      0x20,
      1,
      0xd,
      0xb8,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      7,
      0xfd,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      2,
      0x12,
      0x67,
      0x1f,
      0x90,
      3,
      0,
      4,
      1,
      2,
      3,
      4, // followed by a checksum TLV
    ]),
    "[2001:db8::7]:4711",
  ],
  [
    // IPv4 clients of a dual-stack proxy.
    binaryHead(0x21, [
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0xff,
      0xff,
      203,
      0,
      113,
      7,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      0xff,
      0xff,
      10,
      0,
      0,
      2,
      0x12,
      0x67,
      0x1f,
      0x90,
    ]),
    "[::ffff:203.0.113.7]:4711",
  ],
  [binaryHead(0, [], 0x20), "10.0.0.1:5"],
  [binaryHead(0x31, [1, 2, 3]), "10.0.0.1:5"],
];

Deno.test("ProxiedListener reads the client's address from the header, regardless of fragmentation", async () => {
  const pieces = fc.array(fc.integer({ min: 1, max: 20 }));
  await fc.assert(
    fc.property(fc.constantFrom(...HEADS), pieces, async ([head, remote], pieces) => {
      const bytes = Uint8Array.of(...head, ...bytesOf("GET / and more"));
      assert.deepEqual(await seen(connectionFrom("10.0.0.1:5", bytes, pieces)), [
        remote,
        "GET / and more",
      ]);
    }),
  );
});

Deno.test("ProxiedListener ignores headers from untrusted hosts, and passes other data through", async () => {
  for (const [head] of HEADS) {
    assert.deepEqual(await seen(connectionFrom("11.0.0.1:5", head)), ["11.0.0.1:5", textOf(head)]);
  }
  const others = [
    "",
    "P",
    "PUT",
    "PROXY nonsense\r\nGET",
    "\r\n\r\n",
    "\r\n\r\n\0\r\nQUIT\n!",
    "\x04",
  ];
  for (const text of others) {
    assert.deepEqual(await seen(connectionFrom("10.0.0.1:5", bytesOf(text))), ["10.0.0.1:5", text]);
  }
});

Deno.test("ProxiedListener accepts other connections while a proxy is idle", async () => {
  const silent = {
    ...connectionFrom("10.0.0.1:5", bytesOf("")),
    read: () => new Promise<null>(() => {}),
  };
  const other = connectionFrom("11.0.0.1:5", bytesOf(""));
  const listener = new ProxiedListener(
    listenerOf([silent, other]),
    new TrustedProxies(["10.0.0.1"]),
  );
  assert.equal(await listener.accept(), other);
  listener.close();
  assert.equal(await listener.accept(), null);
});

Deno.test("ProxiedListener does not leak accepted connections", async () => {
  const direct = connectionFrom("11.0.0.1:5", bytesOf(""));
  const listener = new ProxiedListener(
    { address: { host: "n", port: 1 }, accept: () => Promise.resolve(direct), close: () => {} },
    new TrustedProxies(["10.0.0.1"]),
  );
  const before = Deno.memoryUsage().heapUsed;
  for (let i = 0; i < 150_000; i++) await listener.accept();
  const keptBytes = Deno.memoryUsage().heapUsed - before;
  assert.ok(keptBytes < 35e6, `${keptBytes} bytes`); // a leak of 300 bytes per connection gives 47 MB or more
});

Deno.test("TrustedProxies accepts addresses and CIDR ranges, and rejects other strings", () => {
  const proxies = new TrustedProxies(["10.0.0.0/8", "192.168.1.5", "fd00::/8"]);
  for (const host of ["10.255.0.1", "192.168.1.5", "[fd12::1]", "[::ffff:10.0.0.1]"]) {
    assert.ok(proxies.has(host), host);
  }
  for (const host of ["11.0.0.1", "192.168.1.6", "[fe80::1]", "db1"]) {
    assert.ok(!proxies.has(host), host);
  }
  for (const text of ["", "db1", "10.0.0.0/33", "10.0.0.0/x", "::/129"]) {
    assert.throws(() => new TrustedProxies([text]), /is not an IP address or a CIDR range/);
  }
});
