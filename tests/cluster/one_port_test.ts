import assert from "node:assert/strict";
import { concatBytes } from "../../world/mod.ts";
import { frame, pause, RawClient, requestOnce, stepsOf, withCluster } from "./mod.ts";
import { valueOf } from "./reports.ts";

const latin = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

/** ApiVersions, version 0, correlation id 7, client id "c". */
const API_VERSIONS = Uint8Array.of(0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 7, 0, 1, 99);
const HTTP_REQUEST = latin("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
/** The first bytes of a 512-byte TLS ClientHello. */
const HALF_TLS_HELLO = Uint8Array.of(22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3, 1, 2, 3);
const SILENT = 200;
const NEW_CONNECTIONS = 1500;
const BUSY_CLIENTS = 50;

/**
 * Sends bytes. Returns the first `countMin` bytes of the response, or all of it if the node closes
 * the connection.
 */
async function responseTo(
  port: number,
  request: Uint8Array,
  countMin: number,
): Promise<Uint8Array> {
  using connection = await Deno.connect({ hostname: "127.0.0.1", port });
  await connection.write(request);
  return await readMin(connection, countMin);
}

async function readMin(connection: Deno.TcpConn, countMin: number): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (let count = 0; count < countMin;) {
    const space = new Uint8Array(4096);
    const got = await connection.read(space).catch(() => null);
    if (got === null) break;
    count += got;
    parts.push(space.subarray(0, got));
  }
  return concatBytes(parts);
}

/** Checks that a response starts with its length and the request's correlation id. */
function assertKafkaResponse(answer: Uint8Array): void {
  const head = new DataView(answer.buffer, answer.byteOffset);
  assert.ok(answer.length >= 10, `${answer}`);
  assert.equal(head.getInt32(4), 7);
}

/**
 * Runs clients that produce continuously until `stop` is called. Some requests may fail, because
 * this load causes failovers on a slow host.
 */
async function keepBusy(port: number): Promise<{ stop: () => Promise<void> }> {
  let isStopping = false;
  const clients = await Promise.all(
    Array.from({ length: BUSY_CLIENTS }, () => RawClient.connect(port)),
  );
  const requests = concatBytes(Array.from({ length: 100 }, () => frame("PUT logs busy")));
  const working = Promise.all(clients.map(async (client) => {
    while (!isStopping) {
      await client.sendBytes(requests);
      for (let left = 100; left > 0; left--) await client.receive();
    }
    client.close();
  }));
  working.catch(() => {}); // `stop` rethrows the error
  const stop = async () => {
    isStopping = true;
    await working;
  };
  return { stop };
}

Deno.test("One port serves all protocols", async (t) => {
  const step = stepsOf(t);
  await withCluster({}, async ({ clientPorts }) => {
    const [port] = clientPorts as [number];
    assert.equal(await requestOnce(port, "REGISTER logs"), "OK");

    await step("The first bytes may arrive one at a time", async () => {
      for (const request of [frame("PUT logs slowly"), API_VERSIONS, HTTP_REQUEST]) {
        using connection = await Deno.connect({ hostname: "127.0.0.1", port });
        connection.setNoDelay(true);
        for (const byte of request.subarray(0, 12)) {
          await connection.write(Uint8Array.of(byte));
          await pause(2);
        }
        await connection.write(request.subarray(12));
        const answer = await readMin(connection, 6);
        if (request === API_VERSIONS) assertKafkaResponse(answer);
        else if (request === HTTP_REQUEST) assert.match(shown(answer), /^HTTP/);
        else assert.equal(shown(answer), "\x02\0\0\0OK");
      }
      assert.equal(await requestOnce(port, "GET logs"), "OK slowly");
    });

    await step("HTTP clients are served, and can reuse the connection", async () => {
      const answer = shown(await responseTo(port, HTTP_REQUEST, 200));
      assert.match(answer, /^HTTP\/1\.1 \d+ .*\r\nConnection: keep-alive\r\n/s);
    });

    await step("A TLS client is disconnected immediately if there is no certificate", async () => {
      assert.equal((await responseTo(port, HALF_TLS_HELLO, Infinity)).length, 0);
    });

    await step("Idle connections and garbage don't affect other clients", async () => {
      const others: RawClient[] = [];
      const beginnings = [
        new Uint8Array(0),
        HALF_TLS_HELLO.subarray(0, 5),
        API_VERSIONS.subarray(0, 4),
        Uint8Array.of(0),
        new Uint8Array(300).fill(255),
        latin("hello\r\n"),
      ];
      for (let i = 0; i < SILENT; i++) {
        const client = await RawClient.connect(port);
        await client.sendBytes(beginnings[i % beginnings.length]!);
        others.push(client);
      }
      assert.equal(await requestOnce(port, "PUT logs still here"), "OK");
      assert.equal(await requestOnce(port, "GET logs"), "OK still here");
      const count = (protocol: string) => valueOf(port, "walrus_client_connections", { protocol });
      const counts = { unknown: await count("unknown"), http: await count("http") };
      assert.ok(counts.unknown >= SILENT / 2 && counts.http >= 1, JSON.stringify(counts));
      assert.equal(await others[0]!.ask("PUT logs silent until now"), "OK");
      assert.equal(await requestOnce(port, "GET logs"), "OK silent until now");
      for (const client of others) client.close();
    });

    await step(
      `${NEW_CONNECTIONS} clients of all protocols connect concurrently, under load`,
      async () => {
        const busy = await keepBusy(port);
        await Promise.all(Array.from({ length: NEW_CONNECTIONS }, async (_, i) => {
          if (i % 3 === 0) assert.equal(await requestOnce(port, "PING"), "OK");
          else if (i % 3 === 1) assertKafkaResponse(await responseTo(port, API_VERSIONS, 10));
          else assert.match(shown(await responseTo(port, HTTP_REQUEST, 10)), /^HTTP/);
        }));
        await busy.stop();
      },
    );
  });
});

function shown(bytes: Uint8Array): string {
  return String.fromCharCode(...bytes);
}
