/**
 * Runs one table of certificate chains against every outgoing path. An impostor must not receive a
 * single byte.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { WalrusClient } from "../../client/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";
import type { Connection } from "../../world/mod.ts";
import { RealClock, RealNetwork, sendHttpRequest } from "../../world/real/mod.ts";
import { S3Store } from "../../world/real/s3/store.ts";
import { s3Environment } from "../helpers/world/s3_server.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { startCommand } from "./command.ts";
import { until } from "./mod.ts";
import { type Chain, type Chains, makeChains } from "./server_chains.ts";

const host = "localhost";
const timeoutMs = 60_000;
const FORBIDDEN = "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
const WITHOUT_HOST_CHECK = "a mirror that doesn't verify host names";

/** Sends a secret to a port, and rejects with the error that a user would see. */
type Path = (port: number) => Promise<unknown>;

/** Shortens the bucket's backoffs. */
class HastyClock extends RealClock {
  override after(delayMs: number, task: () => void) {
    return super.after(delayMs < 10_000 ? 0 : delayMs, task);
  }
}

async function exchange(connecting: Promise<Connection>): Promise<void> {
  const connection = await connecting;
  try {
    await connection.write(new TextEncoder().encode("secret"));
    await connection.read(new Uint8Array(1));
  } finally {
    connection.close();
  }
}

function cliPath(trustedPath: string, env: Record<string, string> = {}): Path {
  return async (port) => {
    const words = `cli --addr ${host}:${port} --tls-ca ${trustedPath} --timeout 60s whoami`;
    const run = startCommand(words, { WALRUS_TOKEN: "a.b.c", ...env });
    await run.code;
    throw new Error(run.text);
  };
}

function pathsOf({ foreign, trustedPath }: Chains): Record<string, Path> {
  const authority = Deno.readTextFileSync(trustedPath);
  const authorities = [authority];
  const identity = { certificate: foreign.cert, key: foreign.key, passphrase: "" };
  const mirror = (changes: object): Path => (port) => {
    const tls = { authorities, identity: null, timeoutMs, verifiesHost: true, ...changes };
    return exchange(new RealNetwork().connectTls({ host, port }, tls));
  };
  const client = (changes: object): Path => async (port) => {
    const tls = { authority, ...changes };
    const options = { connectTimeoutMs: timeoutMs, password: "secret", timeoutMs, tls };
    await using client = await WalrusClient.connect(`${host}:${port}`, options);
    await client.http("GET /v1/topics");
  };
  return {
    "a node": (port) =>
      exchange(new RealNetwork({ authorities }).connect({ host, port }, { timeoutMs })),
    "the CLI": cliPath(trustedPath),
    "the client": client({}),
    "the client with a certificate": client({ identity }),
    "a mirror": mirror({}),
    "a mirror with a certificate": mirror({ identity }),
    [WITHOUT_HOST_CHECK]: mirror({ verifiesHost: false }),
    "an issuer or a registry": (port) =>
      sendHttpRequest(`https://${host}:${port}`, {
        authorities: authority,
        bytesMax: 100,
        timeoutMs,
      }),
    "a bucket": (port) => putObject(port, trustedPath),
  };
}

async function putObject(port: number, trustedPath: string): Promise<void> {
  const variables: Record<string, string> = {
    ...s3Environment(`https://${host}:${port}`),
    AWS_CA_BUNDLE: trustedPath,
  };
  const environment = (name: string) => variables[name];
  const store = new S3Store("s3://backups", {
    clock: new HastyClock(),
    crc32c: crc32cByTables,
    environment,
  });
  await store.put("a", Uint8Array.of(1)).finally(() => store.close());
}

/** Runs a path against a server that presents the chains in turns. */
async function attempt(path: Path, ...chains: Chain[]) {
  const sockets: Socket[] = [];
  let receiver = null as Chain | null;
  const servers = chains.map(({ cert, key }, index) =>
    createTlsServer({ cert, key }, (socket) => {
      socket.on("error", () => {}).once("data", () => {
        receiver = chains[index]!;
        socket.end(FORBIDDEN);
      });
    })
  );
  const front = createServer((socket) => {
    servers[sockets.length % servers.length]!.emit("connection", socket.on("error", () => {}));
    sockets.push(socket);
  });
  await once(front.listen(0, "127.0.0.1"), "listening");
  const { port } = front.address() as AddressInfo;
  const error = await path(port).then(
    () => "",
    ({ advice = "", message }) => `${message} ${advice}`,
  );
  for (const socket of sockets) socket.destroy();
  await once(front.close(), "close");
  return { connections: sockets.length, error, hasSent: receiver !== null, receiver };
}

async function assertTable(path: Path, chains: Chains, verifiesHost: boolean): Promise<void> {
  for (const [name, chain] of Object.entries(chains.good)) {
    const { error, hasSent } = await attempt(path, chain);
    assert.ok(hasSent, `${name}: ${error}`);
  }
  for (const [name, chain] of Object.entries(chains.bad)) {
    const { error, hasSent } = await attempt(path, chain);
    assert.equal(hasSent, !verifiesHost && chain.hasOnlyWrongName === true, name);
    assert.ok(hasSent || chain.advice.test(error), `${name}: ${error}`);
    const second = await attempt(path, chains.decoy, chain);
    assert.ok(second.connections > 1, `${name} was not presented after the decoy`);
    assert.ok(!second.hasSent, `${name}, after a decoy`);
  }
}

const test = testThatNeeds("openssl");

test("Only a server with a valid certificate receives anything", (t) =>
  inFolder(async (folder) => {
    const chains = await makeChains(folder);
    for (const [name, path] of Object.entries(pathsOf(chains))) {
      await t.step(`from ${name}`, () => assertTable(path, chains, name !== WITHOUT_HOST_CHECK));
    }
    await t.step(
      "a connection with a client certificate moves only to the same server",
      async () => {
        const path = pathsOf(chains)["a mirror with a certificate"]!;
        const valid = chains.good["signed by the CA"]!;
        const same = { ...valid };
        assert.equal((await attempt(path, valid, same)).receiver, same);
        for (const [name, chain] of Object.entries(chains.bad)) {
          assert.equal((await attempt(path, valid, chain)).receiver, valid, name);
        }
      },
    );
    await t.step("a private CA replaces the default ones, which apply without it", async () => {
      const { foreign, foreignPath, trustedPath } = chains;
      const defaults = [
        { DENO_CERT: foreignPath },
        { NODE_EXTRA_CA_CERTS: foreignPath },
        { DENO_TLS_CA_STORE: "system", SSL_CERT_FILE: foreignPath },
      ];
      for (const env of defaults) {
        assert.match((await attempt(cliPath(trustedPath, env), foreign)).error, /trusted CA/);
        const bucket: Path = (port) => {
          const variables = { ...s3Environment(`https://${host}:${port}`), ...env };
          return startCommand("check-bucket s3://backups", variables).code;
        };
        assert.ok((await attempt(bucket, foreign)).hasSent, JSON.stringify(env));
      }
    });
  }));

Deno.test("A server that never answers the handshake holds at most one connection", async () => {
  const open = new Set<Socket>();
  const server = createServer((socket) => {
    open.add(socket.on("error", () => {}).once("close", () => open.delete(socket)).resume());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const network = new RealNetwork({ authorities: [] });
  try {
    for (let left = 5; left > 0; left--) {
      await assert.rejects(network.connect(address, { timeoutMs: 100 }), { code: "Timeout" });
    }
    await until("the connections are closed", () => open.size <= 1);
  } finally {
    for (const socket of open) socket.destroy();
    await once(server.close(), "close");
  }
});
