// Uses each secret in a copy of a data directory, before and after the steps of
// docs/operating/security.md.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { SignJWT } from "jose";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { makeJoinToken, readJoinToken } from "../../server/cluster/membership/cluster_keys.ts";
import type { Identity } from "../../server/cluster/membership/identity.ts";
import { openRotation } from "../../server/cluster/membership/sealed_secret.ts";
import { Passwords } from "../../server/common/mod.ts";
import { initiateHandshake } from "../../server/rpc/handshake.ts";
import { HandshakeRejectedError, NO_CLUSTER, type NodeKeys } from "../../server/rpc/mod.ts";
import { RealClock, RealNetwork, RealRandom } from "../../world/real/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { keysOf } from "../helpers/rpc/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { serveTestIssuer } from "../helpers/users/test_issuer.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { STOP_TIMEOUT_MS, walrus, withCluster } from "./mod.ts";
import { nextRestorePoint } from "./upgrades.ts";

/** The value of each credential that a node must not store. */
const PASSWORD = "a-password-that-is-never-stored";

/** Whether the inter-node port accepts a new node with these keys. */
async function isAdmitted(port: number, keys: NodeKeys): Promise<boolean> {
  const here = { host: "127.0.0.1", port: 1 };
  const timeoutMs = 60_000;
  const connection = await new RealNetwork().connect({ ...here, port }, { timeoutMs });
  const self = {
    clusterId: NO_CLUSTER,
    incarnation: crypto.randomUUID(),
    nodeId: 77,
    nodeEpoch: crypto.randomUUID(),
    raftAddress: here,
    clientAddress: here,
    pastNodeEpochs: { confirmed: null, pending: [] },
    rollbackCounter: 0,
  };
  try {
    await initiateHandshake(connection, {
      clock: new RealClock(),
      random: new RealRandom(),
      keys,
      timeoutMs,
      purpose: "visit",
      forNode: 0,
      network: {},
      admit: () => ({ ok: true }),
      self: () => self,
    });
    return true;
  } catch (error) {
    if (error instanceof HandshakeRejectedError) return false;
    throw error;
  } finally {
    connection.close();
  }
}

function contentsOf(folder: string): Buffer {
  const paths = readdirSync(folder, { recursive: true }).map((name) => `${folder}/${name}`);
  return Buffer.concat(
    paths.filter((path) => Deno.statSync(path).isFile).map((path) => Deno.readFileSync(path)),
  );
}

async function testLeak(folder: string, hasPassword: boolean): Promise<void> {
  await using issuer = await serveTestIssuer();
  await using source = await startTestNode();
  await source.node.broker.register("t");
  await source.node.broker.users.put("mirror", { password: PASSWORD });
  await source.node.broker.users.alterAcls("mirror", {
    add: [{ operation: "alter", resource: "cluster", name: "", isPrefix: false }],
  });
  const write = (name: string, text: string) => {
    Deno.writeTextFileSync(`${folder}/${name}`, text);
    return `${folder}/${name}`;
  };
  Deno.mkdirSync(`${folder}/bucket`);
  const bucket = new DirectoryStore(`${folder}/bucket`);
  const passwordFile = write("password", PASSWORD);
  const environment = {
    WALRUS_BUCKET: bucket.url,
    WALRUS_BACKUP_INTERVAL_MS: "1000",
    WALRUS_OIDC_ISSUER: issuer.url,
    WALRUS_OIDC_AUDIENCE: "walrus",
    WALRUS_OIDC_CLIENT_ID: "console",
    WALRUS_OIDC_CLIENT_SECRET_FILE: passwordFile,
    WALRUS_OIDC_CONSOLE_URL: "http://127.0.0.1:1/",
    WALRUS_SCHEMA_REGISTRY: "http://127.0.0.1:1",
    WALRUS_SCHEMA_REGISTRY_CREDENTIALS_FILE: write("registry", `walrus:${PASSWORD}`),
    ...hasPassword && { WALRUS_CLUSTER_PASSWORD_FILE: passwordFile },
  };
  const access = { user: "@token", password: await issuer.token() };
  await withCluster(environment, async (running) => {
    const node = running.nodes[0]!;
    const { clientPort, dataDir, raftPort } = node.options;
    const cli = async (words: string) => {
      const { code, error } = await walrus(["cli", "--data-dir", dataDir, ...words.split(" ")]);
      assert.equal(code, 0, error);
    };
    const url = `http://${node.clientAddress}/v1/session`;
    const isLoggedIn = async (headers: Record<string, string>) =>
      !!(await (await fetch(url, { headers })).json()).user;
    const cookieOf = async (name: string, password: string) => {
      const response = await fetch(url, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ name, password }),
      });
      assert.ok(response.ok, await response.text());
      return { cookie: response.headers.get("set-cookie")!.split(";")[0]! };
    };
    const identity = (): Identity => JSON.parse(Deno.readTextFileSync(`${dataDir}/node.json`));
    await cli("topics create ticks");
    await cli(`users add alice --new-password-file ${passwordFile}`);
    const properties =
      `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=mirror\nsasl.password=${PASSWORD}`;
    await cli(`mirror start --from ${source.address} --config ${write("mirror", properties)}`);
    await cli("nodes rotate-secret");
    await nextRestorePoint({ ...running, bucket }, () => cli("put ticks tick"));

    const { nodeKey, secret = "" } = identity();
    const ownerToken = readOwnerToken(dataDir);
    const ownerCookie = await cookieOf("", ownerToken);
    const userCookie = await cookieOf("alice", PASSWORD);
    const signOn = await new SignJWT({ name: "oidc:ann", groups: [], aud: "session" })
      .setExpirationTime("30m").setProtectedHeader({ alg: "HS256" })
      .sign(createHash("sha256").update(`sign-on oidc ${issuer.url} ${secret}`).digest());
    const joinClaim = readJoinToken(makeJoinToken(secret, Date.now() + 3_600_000))!;
    const granted = async () =>
      Object.entries({
        ownerToken: await isLoggedIn({ authorization: `Basic ${btoa(`:${ownerToken}`)}` }),
        ownerCookie: await isLoggedIn(ownerCookie),
        userCookie: await isLoggedIn(userCookie),
        signOn: await isLoggedIn({ cookie: `walrus-${clientPort}=${signOn}` }),
        handshake: await isAdmitted(raftPort, keysOf(secret)),
        joinToken: await isAdmitted(raftPort, {
          ...keysOf(secret),
          own: () => Promise.resolve(joinClaim),
        }),
      }).filter(([, isGranted]) => isGranted).map(([name]) => name);
    assert.deepEqual(await granted(), [
      "ownerToken",
      "ownerCookie",
      "userCookie",
      ...hasPassword ? [] : ["signOn", "handshake", "joinToken"],
    ]);

    await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    const disk = contentsOf(dataDir);
    const backup = contentsOf(`${folder}/bucket`);
    assert.ok(disk.includes(`${folder}/mirror`) && backup.includes(`${folder}/mirror`));
    const { serverKey } = (await new Passwords([PASSWORD]).keys())[0]!;
    for (const value of [PASSWORD, Buffer.from(serverKey), serverKey.toHex()]) {
      assert.ok(!disk.includes(value) && !backup.includes(value));
    }
    for (const value of [secret, nodeKey.current, ownerToken]) assert.ok(!backup.includes(value));

    await running.restart();
    await cli("nodes rotate-secret");
    await cli(`users password alice --new-password-file ${write("new", "another password")}`);
    assert.deepEqual(await granted(), []);
    const rotated = identity();
    const decrypt = ({ current }: Identity["nodeKey"]) =>
      openRotation(Uint8Array.fromBase64(rotated.rotation!), {
        generation: 1,
        secret,
        privateKeys: [current],
      });
    assert.deepEqual([decrypt(nodeKey), decrypt(rotated.nodeKey)], [null, rotated.secret]);
  }, { nodes: 1, access });
}

for (const hasPassword of [true, false]) {
  Deno.test(`A leaked disk or backup grants nothing after the documented steps, ${hasPassword ? "with" : "without"} a cluster password`, () =>
    inFolder((folder) => testLeak(folder, hasPassword)));
}
