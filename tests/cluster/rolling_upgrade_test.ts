import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import type { LocalNode } from "../../tools/local/mod.ts";
import { METADATA_FORMAT } from "../../server/metadata/mod.ts";
import { producedBatch } from "../helpers/records/mod.ts";
import {
  assertNothingLost,
  connectKafka,
  fetchTopic,
  loadTopics,
  READY_TIMEOUT_MS,
  registerTopics,
  requestOnce,
  type RunningCluster,
  stateOf,
  stepsOf,
  until,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

/** Directory with the source of the previous version. docs/internals/testing.md explains how to get it. */
const PREVIOUS = Deno.env.get("WALRUS_PREVIOUS") ?? "";
const WHY_SKIPPED = PREVIOUS === "" ? " (skipped: WALRUS_PREVIOUS names no older version)" : "";
const OLD = `${PREVIOUS}/main.ts`;
/** Whether the previous version has a different metadata version. Only then does an upgrade prevent a downgrade. */
const RAISES_FORMAT = PREVIOUS !== "" && METADATA_FORMAT !==
    (await import(`${PREVIOUS}/server/metadata/mod.ts`)).METADATA_FORMAT;
const WHY_NO_RAISE = RAISES_FORMAT
  ? ""
  : " (skipped: WALRUS_PREVIOUS names no older version with another format)";
const NEW = new URL("../../main.ts", import.meta.url).pathname;
const STOP_TIMEOUT_MS = 30_000;
/** Small segments, which cause constant rollovers. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "500" };

/** Restarts a node with another version, as an operator would. */
async function replace(node: LocalNode, script: string): Promise<void> {
  const { code } = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
  assert.equal(code, 0, `node ${node.options.nodeId} shuts down gracefully`);
  node.options.script = script;
  node.start();
  await node.ready({
    timeoutMs: READY_TIMEOUT_MS,
    isReady: ({ current_leader }) => current_leader !== null,
  });
}

/** Produces a message as a Kafka client. Returns the error code. */
async function produce(port: number, topic: string): Promise<number> {
  const kafka = await connectKafka(port);
  const records = producedBatch({ values: ["from Kafka"] });
  const response = await kafka.ask("Produce", 8, {
    transactionalId: null,
    acks: -1,
    timeoutMs: 5000,
    topicData: [{ name: topic, partitionData: [{ index: 0, records }] }],
  });
  kafka.close();
  return response.responses[0]!.partitionResponses[0]!.errorCode;
}

/** Clients of both versions, which use all nodes during the upgrade. */
class Clients {
  readonly #ports: readonly number[];
  readonly values: string[] = [];

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** Writes, reads and commits through each node, with both versions of the client. */
  async useAll(): Promise<void> {
    const { WalrusClient: OldClient } = await import(`${PREVIOUS}/client/mod.ts`);
    for (const [version, client] of [["new", WalrusClient], ["old", OldClient]] as const) {
      for (const port of this.#ports) {
        const connected: WalrusClient = await client.connect(`127.0.0.1:${port}`);
        const value = `${version} ${this.values.length}`;
        await connected.produce("few", [value]);
        this.values.push(value);
        const next = this.values.length;
        await connected.commit("few", next, { group: "billing" });
        assert.equal(
          (await connected.offsets("few", { group: "billing" }))[0]!.committedOffset,
          next,
        );
        const { nextOffset } = await connected.fetch("few", next - 1);
        assert.equal(nextOffset, next);
        await connected.close();
      }
    }
    for (const port of this.#ports) assert.deepEqual(await fetchTopic("few", port), this.values);
  }
}

/** Creates state with the old version: topics, a committed offset, and a failover. */
async function begin({ clientPorts, nodes, restart }: RunningCluster) {
  const { history, load } = await loadTopics(clientPorts, ["many"]);
  await registerTopics(clientPorts[0]!, ["few", "quiet"]);
  await untilAcknowledged(history, 1000);
  const { leader_node } = await stateOf(clientPorts[0]!, "many");
  await nodes[leader_node - 1]!.kill();
  await untilAcknowledged(history, 1000);
  await restart();
  const clients = new Clients(clientPorts);
  await clients.useAll();
  return { clients, history, load };
}

Deno.test({
  name: `A cluster of the previous version is upgraded node by node under load${WHY_SKIPPED}`,
  ignore: PREVIOUS === "",
  fn: async (t) => {
    const step = stepsOf(t);
    await withCluster(ENVIRONMENT, async (running) => {
      const { clientPorts, nodes } = running;
      const { clients, history, load } = await begin(running);
      for (const [index, node] of nodes.entries()) {
        await step(`node ${index + 1}`, async () => {
          await replace(node, NEW);
          await clients.useAll();
          await untilAcknowledged(history, 500);
        });
      }
      await step("Kafka clients, keys and partitions work", async () => {
        await until(
          "a batch is stored",
          async () => await produce(clientPorts[0]!, "few") === 0,
        );
        const client = await WalrusClient.connect(`127.0.0.1:${clientPorts[1]}`, LONG_TIMEOUT);
        await client.produce("few", { key: "k", value: "v" });
        await client.register("several", { partitions: 3 });
        const [offsets] = await client.offsets("few", { group: "billing" });
        assert.equal(offsets!.committedOffset, clients.values.length);
        await client.close();
        assert.deepEqual(
          await fetchTopic("few", clientPorts[2]!),
          [...clients.values, "from Kafka", "v"],
        );
      });
      const lines = nodes.flatMap(({ options }) => running.logOf(options.nodeId));
      const raised = lines.filter((line) => line.includes("downgrade is no longer"));
      assert.equal(raised.length, RAISES_FORMAT ? 1 : 0);
      if (RAISES_FORMAT) {
        await step(
          "empty segments, which older versions retain, are dropped",
          async () => {
            const state = await stateOf(clientPorts[0]!, "quiet");
            assert.ok(state.current_segment > 1, "its leader was replaced");
            assert.deepEqual(state.sealed_segments, {});
          },
        );
        await step(
          "the old version rejects the data directory, and doesn't modify it",
          async () => {
            const [node] = nodes;
            await node!.stop({ timeoutMs: STOP_TIMEOUT_MS });
            node!.options.script = OLD;
            node!.start();
            assert.equal((await node!.exit).code, 1);
            assert.match(running.logOf(1).at(-1)!, /upgrade (this )?node/);
            node!.options.script = NEW;
            node!.start();
            await node!.ready({ timeoutMs: READY_TIMEOUT_MS });
          },
        );
      }
      await load.stop();
      await assertNothingLost(clientPorts, history, ["many"]);
    }, { script: OLD });
  },
});

Deno.test({
  name: `Nodes can be downgraded until all of them are upgraded${WHY_SKIPPED}`,
  ignore: PREVIOUS === "",
  fn: async () => {
    await withCluster(ENVIRONMENT, async (running) => {
      const { clients, history, load } = await begin(running);
      const [first, second] = running.nodes;
      for (const script of [NEW, OLD]) {
        for (const node of [first!, second!]) {
          await replace(node, script);
          await clients.useAll();
          await untilAcknowledged(history, 500);
        }
      }
      await load.stop();
      await assertNothingLost(running.clientPorts, history, ["many"]);
    }, { script: OLD });
  },
});

Deno.test({
  name:
    `The previous version rejects the data of an upgraded cluster without damaging it${WHY_NO_RAISE}`,
  ignore: !RAISES_FORMAT,
  fn: async () => {
    await withCluster(ENVIRONMENT, async ({ clientPorts, logOf, nodes, restart }) => {
      await registerTopics(clientPorts[0]!, ["t"]);
      assert.equal(await requestOnce(clientPorts[0]!, "PUT t old"), "OK");
      for (const node of nodes) await replace(node, NEW);
      await until(
        "the format is raised",
        () =>
          nodes.some(({ options }) =>
            logOf(options.nodeId).some((line) => line.includes("downgrade is no longer"))
          ),
      );
      // No message was written since the upgrade, so only the metadata has the new format. The first node that reads it
      // exits, and the others may wait for a majority.
      const run = async (script: string) => {
        await Promise.all(nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
        for (const node of nodes) node.options.script = script;
      };
      await run(OLD);
      for (const node of nodes) node.start();
      assert.equal((await Promise.race(nodes.map((node) => node.exit))).code, 1);
      assert.ok(
        nodes.some(({ options }) => /upgrade this node/.test(logOf(options.nodeId).at(-1)!)),
      );
      await run(NEW);
      await restart();
      assert.equal(await requestOnce(clientPorts[0]!, "PUT t new"), "OK");
      assert.deepEqual(await fetchTopic("t", clientPorts[1]!), ["old", "new"]);
    }, { script: OLD });
  },
});
