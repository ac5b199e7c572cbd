import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { makeCertificates } from "../../tests/cluster/certificates.ts";
import { type Connection, isTlsAlert, NetworkError } from "../network.ts";
import { RealNetwork } from "./network.ts";
import { HandshakeQueue } from "./handshake_queue.ts";
import { secureContextOf, SecuredConnection, type TlsIdentity } from "./secured_connection.ts";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";

const test = testThatNeeds("openssl");

const LOCAL = { host: "127.0.0.1", port: 0 };
const SOON = { timeoutMs: 60_000 };
const LARGE_BYTES = 20_000_000;
const FLOOD = 300;

/** Calls `test` with a new identity, and with a network that uses and trusts it. */
async function withTls(
  test: (network: RealNetwork, identity: TlsIdentity) => Promise<void>,
): Promise<void> {
  await inFolder(async (folder) => {
    const files = await makeCertificates(folder);
    const [authority, certificate, key] = await Promise.all(
      [files.authority, files.certificate, files.key].map((path) => Deno.readTextFile(path)),
    );
    const identity = { certificate: certificate!, key: key! };
    await test(new RealNetwork({ identity, authorities: [authority!] }), identity);
  });
}

/** Reads until the end of the stream. */
async function readAll(connection: Pick<Connection, "read">): Promise<Uint8Array> {
  const all = new Uint8Array(LARGE_BYTES + 1);
  let filled = 0;
  while (true) {
    const count = await connection.read(all.subarray(filled));
    if (count === null) break;
    filled += count;
  }
  return all.subarray(0, filled);
}

/**
 * Captures what a client sends to an unresponsive server before it times out. A busy host needs a
 * longer timeout.
 */
async function helloOf(network: RealNetwork): Promise<Uint8Array> {
  const silent = await new RealNetwork().listen(LOCAL);
  let hello = new Uint8Array(0);
  const accepted: Connection[] = [];
  const reading = (async () => {
    while (true) {
      const server = await silent.accept();
      if (server === null) break;
      accepted.push(server);
      const bytes = new Uint8Array(16 * 1024);
      const count = await server.read(bytes);
      if (count !== null) hello = bytes.slice(0, count);
    }
  })();
  for (let timeoutMs = 50; hello.length === 0; timeoutMs *= 2) {
    await assert.rejects(
      network.connect(silent.address, { timeoutMs }),
      (error) => error instanceof NetworkError && error.code === "Timeout",
    );
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  silent.close();
  await reading;
  for (const server of accepted) server.close();
  return hello;
}

test("RealNetwork with TLS transfers bytes in both directions, followed by EOF", async () => {
  // This is slow enough that a slow host would exceed the handshake timeout.
  const large = new Uint8Array(LARGE_BYTES).map((_, i) => i % 251);
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    await assert.rejects(
      network.listen(listener.address),
      (error) => error instanceof NetworkError && error.code === "AddressInUse",
    );
    const accepting = listener.accept();
    const client = await network.connect(listener.address, SOON);
    const server = (await accepting)!;
    server.write(large).then(() => server.close());
    assert.ok(Buffer.from(await readAll(client)).equals(large));
    client.close();
    const pending = listener.accept();
    listener.close();
    assert.equal(await pending, null);
  });
});

test("RealNetwork with TLS completes an empty write", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    const accepting = listener.accept();
    const client = await network.connect(listener.address, SOON);
    const server = (await accepting)!;
    await Promise.all([server.write(Uint8Array.of(1)), client.read(new Uint8Array(1))]);
    let written = 0;
    for (const end of [server, client]) end.write(new Uint8Array(0)).then(() => written++);
    for (let ms = 0; written < 2 && ms < 10_000; ms += 10) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    assert.equal(written, 2);
    client.close();
    server.close();
    listener.close();
  });
});

test("RealNetwork with TLS can close a connection whose client never starts the handshake", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    using stranger = await Deno.connect({ hostname: LOCAL.host, port: listener.address.port });
    const server = (await listener.accept())!;
    const reading = server.read(new Uint8Array(1));
    server.close();
    assert.equal(await reading, null);
    assert.equal(await stranger.read(new Uint8Array(1)), null);
    listener.close();
  });
});

test("RealNetwork.connect() with TLS times out if the server never responds to the handshake", async () => {
  await withTls(async (network) => {
    assert.ok((await helloOf(network)).length > 0);
  });
});

test("RealNetwork with TLS can close a connection whose client does not read", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    const accepting = listener.accept();
    const deaf = await network.connect(listener.address, SOON);
    const server = (await accepting)!;
    const writing = server.write(new Uint8Array(LARGE_BYTES));
    setTimeout(() => server.close(), 50);
    await assert.rejects(writing, NetworkError);
    // If the server were still writing, all of it would arrive.
    assert.ok((await readAll(deaf)).length < LARGE_BYTES);
    deaf.close();
    listener.close();
  });
});

for (const side of ["client", "server"]) {
  test(`RealNetwork with TLS applies backpressure to the ${side}`, async () => {
    await withTls(async (network) => {
      const listener = await network.listen(LOCAL);
      const accepting = listener.accept();
      const client = await network.connect(listener.address, SOON);
      const server = (await accepting)!;
      const [sender, receiver] = side === "client" ? [client, server] : [server, client];
      let isWritten = false;
      const writing = sender.write(new Uint8Array(LARGE_BYTES)).then(() => isWritten = true);
      await receiver.read(new Uint8Array(1));
      await new Promise((resolve) => setTimeout(resolve, 300));
      assert.ok(!isWritten, "it is not read into memory");
      await Promise.all([readAll(receiver), writing.then(() => sender.close())]);
      receiver.close();
      listener.close();
    });
  });
}

test("SecuredConnection closes the connection after the handshake timeout", async () => {
  await withTls(async (_network, identity) => {
    const listener = await new RealNetwork().listen(LOCAL);
    using stranger = await Deno.connect({ hostname: LOCAL.host, port: listener.address.port });
    const server = new SecuredConnection((await listener.accept())!, {
      secureContext: secureContextOf(identity),
      queue: new HandshakeQueue(),
      sharedBuffer: new Uint8Array(1024),
      handshakeTimeoutMs: 50,
    });
    assert.equal(await stranger.read(new Uint8Array(1)), null);
    assert.equal(await server.read(new Uint8Array(1)), null);
    listener.close();
  });
});

test("RealNetwork with TLS responds to plaintext with an alert", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    // Their lengths are 8 and 22. 22 is also the first byte of a TLS handshake record.
    for (const text of ["GET logs", "AUTH a-long-password-x"]) {
      const plain = await new RealNetwork().connect(listener.address, SOON);
      await plain.write(Uint8Array.of(text.length, 0, 0, 0, ...new TextEncoder().encode(text)));
      const server = (await listener.accept())!;
      await assert.rejects(server.read(new Uint8Array(1)), /does not use TLS/);
      assert.ok(isTlsAlert(await readAll(plain)));
      plain.close();
    }
    listener.close();
  });
});

test("RealNetwork with TLS responds to plain HTTP with a hint to use HTTPS", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    const { host, port } = listener.address;
    const refusing = listener.accept().then((server) =>
      assert.rejects(server!.read(new Uint8Array(1)), /does not use TLS/)
    );
    const response = await fetch(`http://${host}:${port}/`);
    assert.deepEqual(
      [response.status, await response.text()],
      [400, "This port requires TLS: use https://\n"],
    );
    await refusing;
    listener.close();
  });
});

test("RealNetwork.listen() rejects a key that does not match the certificate", async () => {
  await withTls(async (_network, { certificate }) => {
    await withTls(async (_other, { key }) => {
      const mixed = new RealNetwork({ identity: { certificate, key }, authorities: [] });
      await assert.rejects(mixed.listen(LOCAL), /KeyMismatch/);
    });
  });
});

test("RealNetwork.connect() explains a certificate error", async () => {
  await withTls(async (network) => {
    await withTls(async (stranger) => {
      const listener = await network.listen(LOCAL);
      const accepting = listener.accept();
      const why = /certificate.* is not signed by a trusted CA/;
      await assert.rejects(stranger.connect(listener.address, SOON), why);
      (await accepting)!.close();
      listener.close();
    });
  });
});

test("RealNetwork with TLS serves an established connection during a flood of incomplete handshakes", async () => {
  await withTls(async (network) => {
    const hello = await helloOf(network);
    const listener = await network.listen(LOCAL);
    const echo = async (server: Connection) => {
      const byte = new Uint8Array(1);
      while (await server.read(byte).catch(() => null) !== null) {
        await server.write(byte).catch(() => {}); // the client may already have received it and closed
      }
    };
    (async () => {
      while (true) {
        const server = await listener.accept();
        if (server === null) break;
        echo(server);
      }
    })();
    const client = await network.connect(listener.address, SOON);
    const { port } = listener.address;
    const flood = await Promise.all(Array.from({ length: FLOOD }, () => Deno.connect({ port })));
    let answered = 0;
    for (const stranger of flood) {
      await stranger.write(hello);
      stranger.read(new Uint8Array(1)).then(() => answered++, () => {});
    }
    await client.write(new Uint8Array(1));
    assert.equal(await client.read(new Uint8Array(1)), 1);
    assert.ok(answered < FLOOD / 2, `${answered} handshakes were done before`);
    for (const one of [client, listener, ...flood]) one.close();
  });
});

test("RealNetwork with TLS completes other handshakes while a client has sent a partial ClientHello", async () => {
  await withTls(async (network) => {
    const hello = await helloOf(network);
    const listener = await network.listen(LOCAL);
    const stalled = await Deno.connect({ port: listener.address.port });
    await stalled.write(hello.subarray(0, hello.length / 2));
    const first = (await listener.accept())!;
    await new Promise((resolve) => setTimeout(resolve, 20));
    const connecting = network.connect(listener.address, { timeoutMs: 8000 });
    const second = (await listener.accept())!;
    const client = await connecting;
    for (const one of [client, first, second, listener, stalled]) one.close();
  });
});

test("SecuredConnection reads a fragmented ClientHello that exceeds its initial buffer", async () => {
  await withTls(async (network) => {
    const listener = await network.listen(LOCAL);
    const client = await Deno.connect({ port: listener.address.port });
    // An invalid ClientHello in a complete record. TLS responds with an alert, or closes the
    // connection.
    const record = new Uint8Array(5 + 5000);
    record.set([22, 3, 1, 5000 >> 8, 5000 & 255, 1]);
    for (const [start, end] of [[0, 3], [3, 100], [100, 3000], [3000, record.length]] as const) {
      await client.write(record.subarray(start, end));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const server = (await listener.accept())!;
    const startMs = performance.now();
    await client.read(new Uint8Array(7)).catch(() => {});
    assert.ok(performance.now() - startMs < 10_000, "before the handshake timeout");
    for (const one of [server, client, listener]) one.close();
  });
});

test("A plain connection on a TLS network needs no handshake, and sends nothing", () =>
  withTls(async (network) => {
    const silent = await new RealNetwork().listen(LOCAL);
    (await network.connect(silent.address, { timeoutMs: 60_000, isPlain: true })).close();
    const server = (await silent.accept())!;
    assert.equal((await readAll(server)).length, 0);
    server.close();
    silent.close();
  }));
