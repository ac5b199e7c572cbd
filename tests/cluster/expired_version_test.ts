// UP5 on real nodes. The oldest release restores a frozen backup, whose metadata version this build
// only reads.
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { METADATA_FORMAT_MIN } from "../../server/common/metadata_version.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { exportOldestRelease, testWithLastRelease, WORKING_TREE } from "../compatibility/builds.ts";
import { frozenVersions, readFrozen } from "../compatibility/releases.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { killAll, READY_TIMEOUT_MS, stepsOf, until, walrus, withCluster } from "./mod.ts";
import { assertRefused, install } from "./upgrades.ts";

const FORMAT = METADATA_FORMAT_MIN - 1;
const REFUSAL = new RegExp(
  `has metadata version ${FORMAT}\\b.* run walrus cli upgrade finalize, and then upgrade`,
);

async function cli({ options: { dataDir, script } }: LocalNode, words: string): Promise<string> {
  const args = ["cli", "--data-dir", dataDir, ...words.split(" ")];
  const { code, error, out } = await walrus(args, {}, { script: script! });
  assert.equal(code, 0, out + error);
  return out + error;
}

/** Restores the frozen backup with a script, and returns the data directory. */
async function restoreFrozen(folder: string, script: string): Promise<string> {
  const version = frozenVersions().find((each) => readFrozen(each, "formats").format === FORMAT)!;
  for (const { hex, name } of readFrozen(version, "cluster").objects) {
    const path = `${folder}/bucket/${name}`;
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.writeFileSync(path, Uint8Array.fromHex(hex));
  }
  const dataDir = `${folder}/1`;
  const args = [
    "restore",
    "--bucket",
    new DirectoryStore(`${folder}/bucket`).url,
    "--data-dir",
    dataDir,
  ];
  const { code, error } = await walrus(args, {}, { script });
  assert.equal(code, 0, error);
  return dataDir;
}

/** Starts a new node of the working tree. */
async function join({ options }: LocalNode, nodeId: number): Promise<LocalNode> {
  const token = await walrus(["join-token", "--data-dir", options.dataDir], {}, {
    script: options.script!,
  });
  assert.equal(token.code, 0, token.error);
  const [raftPort, clientPort] = findFreePorts(2) as [number, number];
  const node = new LocalNode({
    ...options,
    nodeId,
    raftPort,
    clientPort,
    dataDir: `${dirname(options.dataDir)}/${nodeId}`,
    environment: { ...options.environment, WALRUS_JOIN_TOKEN: token.out.trim() },
    joinPort: options.raftPort,
    script: `${WORKING_TREE}/main.ts`,
  });
  node.start();
  return node;
}

async function assertServes(node: LocalNode): Promise<void> {
  await node.ready({
    timeoutMs: READY_TIMEOUT_MS,
    isReady: ({ current_leader }) => current_leader !== null,
  });
  const topic = crypto.randomUUID();
  for (const words of [`register ${topic}`, `put ${topic} value`]) await cli(node, words);
  const response = await fetch(`http://${node.clientAddress}/v1/topics/orders/messages?offset=1`);
  assert.match(await response.text(), /"value":"v1"/);
}

testWithLastRelease(
  "A cluster with an expired metadata version is refused, and the advice works",
  (t) =>
    inFolder(async (folder) => {
      const step = stepsOf(t);
      const release = exportOldestRelease();
      const script = `${release}/main.ts`;
      const dataDir = await restoreFrozen(folder, script);
      await withCluster({}, async (running) => {
        await using stack = new AsyncDisposableStack();
        const nodes = [...running.nodes];
        stack.defer(() => killAll(nodes));
        const first = nodes[0]!;
        const run = async (node: LocalNode, root: string) => {
          await install(node, root);
          node.start();
          await assertServes(node);
        };
        await step("a start refuses the directory", async () => {
          await assertRefused(running, first, REFUSAL);
          await run(first, release);
        });
        await step("a new node stops, and the cluster keeps its quorum", async () => {
          nodes.push(await join(first, 2));
          await until("the new node exits", () => !nodes[1]!.isRunning);
          assert.match(running.logOf(1).join("\n"), new RegExp(`the cluster ${REFUSAL.source}`));
          await assertServes(first);
        });
        await step("the oldest release finalizes, admits that node, and is upgraded", async () => {
          assert.match(await cli(first, "upgrade finalize --yes"), /finalized the upgrade/);
          for (const node of nodes.toReversed()) await run(node, WORKING_TREE);
        });
        // Too few commands have followed the restore for another snapshot.
        await step("a new node joins from the Raft snapshot of the expired version", async () => {
          nodes.push(await join(first, 3));
          await assertServes(nodes[2]!);
          assert.match(await cli(first, "upgrade finalize --yes"), /finalized the upgrade/);
          await run(nodes[2]!, WORKING_TREE);
        });
      }, { nodes: 1, script, dataDirOf: () => dataDir });
    }),
);

testWithLastRelease(
  "The oldest release runs a cluster that this build restored from an expired version",
  () =>
    inFolder(async (folder) => {
      const dataDir = await restoreFrozen(folder, `${WORKING_TREE}/main.ts`);
      const options = {
        nodes: 1,
        script: `${exportOldestRelease()}/main.ts`,
        dataDirOf: () => dataDir,
      };
      await withCluster({}, ({ nodes }) => assertServes(nodes[0]!), options);
    }),
);
