// Upgrades from the working tree to a build with a newer format
// (`tests/compatibility/next_build.ts`).
import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { LocalNode } from "../../tools/local/mod.ts";
import {
  exportLastRelease,
  testWithLastRelease,
  WORKING_TREE,
  writeLastReleaseAt,
  writeNextBuild,
} from "../compatibility/builds.ts";
import { METADATA_FORMAT, METADATA_FORMAT_MIN } from "../../server/common/metadata_version.ts";
import { PROTOCOL_VERSION_MIN } from "../../server/rpc/handshake.ts";
import { NEXT_FORMAT } from "../compatibility/next_build.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import {
  type CommandResult,
  fetchTopic,
  nodesOf,
  requestHttp,
  type RunningCluster,
  stepsOf,
  until,
  walrus,
  withCluster,
} from "./mod.ts";
import {
  assertRefused,
  install,
  nextRestorePoint,
  NOT_FINALIZED,
  underLoad,
  type UpgradedCluster,
  type UpgradeLoad,
  withClusterOf,
} from "./upgrades.ts";

const LABEL = { label: "new" };

function cli(node: LocalNode, command: string): Promise<CommandResult> {
  return walrus(["cli", "--addr", node.clientAddress, ...command.split(" ")]);
}

const finalize = (node: LocalNode) => cli(node, "upgrade finalize --yes");

function assertResult(
  { code, error, out }: CommandResult,
  expected: { code: number; text: RegExp },
) {
  assert.match(out + error, expected.text);
  assert.equal(code, expected.code, out + error);
}

async function setLabel(node: LocalNode): Promise<void> {
  await using client = await WalrusClient.connect(node.clientAddress, LONG_TIMEOUT);
  await client.http("PUT /v1/cluster/label", LABEL);
}

async function assertLabeled({ clientPorts, nodes }: RunningCluster): Promise<void> {
  for (const { options: { nodeId } } of nodes) {
    assert.deepEqual(await requestHttp(clientPorts[0]!, `GET /v1/nodes/${nodeId}/label`), LABEL);
  }
}

/** The arguments that select a restore point, and the messages that it must contain. */
interface Point {
  readonly args: readonly string[];
  readonly inputs: readonly string[];
}

async function backUp(running: UpgradedCluster, load: UpgradeLoad): Promise<Point> {
  const inputs = [...load.inputs];
  const at = await nextRestorePoint(running);
  return { inputs, args: ["restore", "--bucket", running.bucket.url, "--at", at] };
}

/** Restores and starts a node with the source tree `root`, and checks its messages. */
function restore(
  { args, inputs }: Point,
  { check, root }: { root: string; check?: (running: RunningCluster) => Promise<void> },
): Promise<void> {
  return inFolder(async (folder) => {
    const script = `${root}/main.ts`;
    assertResult(await walrus([...args, "--data-dir", folder], {}, { script }), {
      code: 0,
      text: / as of /,
    });
    await withCluster({}, async (running) => {
      const values = await fetchTopic("input", running.clientPorts[0]!);
      assert.deepEqual(values.slice(0, inputs.length), inputs);
      await check?.(running);
    }, { nodes: 1, script, dataDirOf: () => folder });
  });
}

Deno.test("A cluster under load is upgraded, rolled back, upgraded again and finalized", async (t) => {
  const step = stepsOf(t);
  const next = writeNextBuild();
  await withClusterOf(WORKING_TREE, async (running) => {
    const [first, second, third] = running.nodes as [LocalNode, LocalNode, LocalNode];
    let before: Point;
    let after: Point;
    await underLoad({ ...running, clientRoot: WORKING_TREE }, async (load) => {
      await step("an older node prevents the finalization", async () => {
        await load.roll(next, [first, second]);
        for (const node of [first, third]) {
          assertResult(await finalize(node), { code: 1, text: /is not supported by node 3/ });
          const text = /different builds: \S+-next .* on nodes 1, 2/;
          assertResult(await cli(node, "check --within 120s"), { code: 0, text });
        }
      });
      await step("the new feature is rejected after all nodes are upgraded", async () => {
        await load.roll(next, [third]);
        await assert.rejects(setLabel(first), NOT_FINALIZED);
        assertResult(await cli(first, "upgrade"), { code: 0, text: /is not finalized/ });
        before = await backUp(running, load);
      });
      await step("all nodes are rolled back", async () => {
        await load.roll(WORKING_TREE);
        assertResult(await finalize(first), { code: 0, text: /nothing to finalize/ });
        await nextRestorePoint(running);
      });
      await step("all nodes are upgraded again", () => load.roll(next));
      await step("a node that is down prevents the finalization", async () => {
        await install(third, next);
        const nodes = () => nodesOf(first.options.clientPort);
        await until("node 3 is down", async () => !(await nodes())[2]!.isLive);
        assertResult(await finalize(first), { code: 1, text: /node 3 is down/ });
        await load.roll(next, [third]);
      });
      await step("the finalization enables the feature", async () => {
        assertResult(await finalize(second), { code: 0, text: /finalized the upgrade/ });
        await setLabel(third);
        await assertLabeled(running);
        after = await backUp(running, load);
      });
      await step("the older build refuses a data directory", async () => {
        await assertRefused(running, second);
        await load.roll(next, [second]);
        await assertLabeled(running);
      });
    });
    await running.cluster.stop();
    await step("both builds restore a backup from before the finalization", async () => {
      await restore(before, { root: WORKING_TREE });
      const check = ({ nodes }: RunningCluster) =>
        assert.rejects(setLabel(nodes[0]!), NOT_FINALIZED);
      await restore(before, { root: next, check });
    });
    await step("only the newer build restores a later backup", async () => {
      await restore(after, { root: next, check: assertLabeled });
      await inFolder(async (folder) => {
        const text = new RegExp(
          `has metadata version ${NEXT_FORMAT}.* Restore it with a newer release`,
        );
        assertResult(await walrus([...after.args, "--data-dir", folder]), { code: 1, text });
      });
    });
  });
});

for (let format = METADATA_FORMAT_MIN; format <= PROTOCOL_VERSION_MIN; format++) {
  testWithLastRelease(
    `The last release at metadata version ${format} is upgraded, rolled back, upgraded and finalized, and each build restores the other's backup`,
    async () => {
      const release = exportLastRelease();
      await withClusterOf(
        writeLastReleaseAt(format),
        (running) =>
          underLoad({ ...running, clientRoot: release }, async (load) => {
            await load.roll(release);
            await restore(await backUp(running, load), { root: WORKING_TREE });
            for (const root of [WORKING_TREE, release, WORKING_TREE]) {
              for (const node of running.nodes) {
                await load.roll(root, [node]);
                // The operator upgrades the CLI last.
                const args = ["cli", "--addr", node.clientAddress, "check", "--within", "120s"];
                const { code, error, out } = await walrus(
                  args,
                  {},
                  { script: `${release}/main.ts` },
                );
                assert.equal(code, 0, out + error);
              }
            }
            await restore(await backUp(running, load), { root: release });
            assertResult(await finalize(running.nodes[0]!), {
              code: 0,
              text: format === METADATA_FORMAT ? /nothing to finalize/ : /finalized the upgrade/,
            });
            await load.roll(WORKING_TREE);
          }),
      );
    },
  );
}

Deno.test("A new cluster starts with the newest metadata version", async () => {
  await withClusterOf(writeNextBuild(), async (running) => {
    await setLabel(running.nodes[2]!);
    await assertLabeled(running);
    for (const node of running.nodes) await assertRefused(running, node);
  });
});
