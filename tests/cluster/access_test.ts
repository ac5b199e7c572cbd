import assert from "node:assert/strict";
import { readPem } from "../../cli/common/mod.ts";
import { type ClientOptions, WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { makeCertificates } from "./certificates.ts";
import {
  READY_TIMEOUT_MS,
  requestOnce,
  type RunningCluster,
  STOP_TIMEOUT_MS,
  until,
  withCluster,
  withExtraNode,
} from "./mod.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";

const test = testThatNeeds("openssl");

const MESSAGES = 200;

/** Runs a test with three nodes that require TLS and a password. */
async function withGuardedCluster(
  test: (
    running: RunningCluster,
    files: { password: string; tls: ClientOptions["tls"] },
  ) => Promise<void>,
): Promise<void> {
  await inFolder(async (folder) => {
    const { authority, certificate, key } = await makeCertificates(folder);
    const password = `${folder}/password`;
    await Deno.writeTextFile(password, "first\n");
    const tls = { authority: readPem("--tls-ca", authority) };
    const environment = {
      WALRUS_TLS_CERT: certificate,
      WALRUS_TLS_KEY: key,
      WALRUS_TLS_CA: authority,
      WALRUS_CLUSTER_PASSWORD_FILE: password,
    };
    const access = { tls, password: "first" };
    await withCluster(environment, (running) => test(running, { password, tls }), { access });
  });
}

async function readAll(client: WalrusClient): Promise<string[]> {
  const next = (await client.offsets("logs"))[0]!.lastStableOffset;
  const texts: string[] = [];
  for await (const { offset, value } of client.tail("logs", { from: 0 })) {
    texts.push(new TextDecoder().decode(value!));
    if (offset === next - 1) break;
  }
  return texts;
}

/** Tries to use the cluster with these options. Returns "accepted" or the error. */
async function tryWith(addresses: string, options: ClientOptions): Promise<string> {
  try {
    await using client = await WalrusClient.connect(addresses, { ...LONG_TIMEOUT, ...options });
    await client.register("other");
    return "accepted";
  } catch (error) {
    return (error as Error).message;
  }
}

test("A cluster with TLS and a password serves clients, even while a node is down", async () => {
  await withGuardedCluster(async ({ cluster, nodes, restart }, { tls }) => {
    const access = { password: "first", tls: tls! };
    await using client = await WalrusClient.connect(cluster.addresses, {
      ...LONG_TIMEOUT,
      ...access,
    });
    await client.register("logs");
    const puts = (from: number) =>
      Promise.all(Array.from({ length: MESSAGES }, (_, i) => client.put("logs", `${from + i}`)));
    await puts(0);
    const { leader_node: leader } = await client.state("logs");
    await nodes.find((node) => node.options.nodeId !== leader)!.kill();
    await puts(MESSAGES);
    await restart();
    assert.deepEqual(await readAll(client), Array.from({ length: 2 * MESSAGES }, (_, i) => `${i}`));
  });
});

test("Clients and nodes without the password or TLS are rejected with a reason", async () => {
  await withGuardedCluster(async (running, { tls, password }) => {
    const { cluster: { addresses }, clientPorts: [port] } = running;
    assert.equal(await tryWith(addresses, { tls: tls!, password: "first" }), "accepted");
    assert.match(await tryWith(addresses, { tls: tls! }), /^password required: send AUTH/);
    assert.match(
      await tryWith(addresses, { tls: tls!, password: "x" }),
      /invalid username or password/,
    );
    assert.match(
      await tryWith(addresses, { password: "first" }),
      /The node uses TLS: connect with/,
    );
    assert.match(await tryWith(addresses, { tls: {}, password: "first" }), /certificate/);
    assert.doesNotMatch(
      await requestOnce(port!, "METRICS"),
      /\{/,
      "nothing is answered without TLS",
    );

    const strangers = [
      {
        WALRUS_CLUSTER_PASSWORD_FILE: "",
        why: /node 4 has none: give both nodes the same --cluster-password-file/,
      },
      { WALRUS_TLS_CERT: "", WALRUS_TLS_KEY: "", WALRUS_TLS_CA: "", why: /The peer uses TLS/ },
    ];
    for (const { why, ...without } of strangers) {
      const environment = { ...running.nodes[0]!.options.environment, ...without };
      await withExtraNode(running, { nodeId: 4, environment }, async ({ node, lines }) => {
        node.start();
        await until(`the node logs ${why}`, () => lines.some((line) => why.test(line)));
      });
    }
    await Deno.writeTextFile(password, "\n");
    const empty = { nodeId: 4, environment: running.nodes[0]!.options.environment! };
    await withExtraNode(running, empty, async ({ node, lines }) => {
      node.start();
      assert.equal((await node.exit).code, 1);
      assert.match(lines.at(-1)!, /--cluster-password-file .* is empty/);
    });
  });
});

test("The password can be rotated one node at a time, without downtime", async () => {
  await withGuardedCluster(async ({ cluster, nodes }, { tls, password }) => {
    const { addresses } = cluster;
    /** Performs a rolling restart with a new password file. */
    const rollTo = async (lines: string, told: string) => {
      await Deno.writeTextFile(password, lines);
      for (const node of nodes) {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
        node.options.access = { tls: tls!, password: told };
        node.start();
        await node.ready({
          timeoutMs: READY_TIMEOUT_MS,
          isReady: (metrics) => metrics.current_leader !== null,
        });
      }
    };
    await using client = await WalrusClient.connect(addresses, {
      ...LONG_TIMEOUT,
      tls: tls!,
      password: "first",
    });
    await client.register("logs");
    await rollTo("first\nsecond\n", "first");
    await client.put("logs", "both passwords are valid");
    assert.equal(await tryWith(addresses, { tls: tls!, password: "second" }), "accepted");
    await rollTo("second\nfirst\n", "second");
    await client.put("logs", "both are still valid");
    await rollTo("second\n", "second");
    assert.match(
      await tryWith(addresses, { tls: tls!, password: "first" }),
      /invalid username or password/,
    );
    await using newer = await WalrusClient.connect(addresses, {
      ...LONG_TIMEOUT,
      tls: tls!,
      password: "second",
    });
    assert.deepEqual(await readAll(newer), ["both passwords are valid", "both are still valid"]);
  });
});
