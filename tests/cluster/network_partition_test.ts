import assert from "node:assert/strict";
import {
  assertNothingLost,
  drainTopic,
  freeSubnet,
  History,
  loadTopics,
  metricsOf,
  Namespaces,
  RawClient,
  registerTopics,
  requestOnce,
  type RunningCluster,
  SHORT_FAILURE_TIMEOUT,
  stateOf,
  until,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

const TOPICS = ["alpha", "beta"] as const;
const ENVIRONMENT = { ...SHORT_FAILURE_TIMEOUT, WALRUS_MAX_SEGMENT_ENTRIES: "300" };
const ACKNOWLEDGED = 300;
/** Maximum time for a request to fail: four times the documented bound. */
const ERROR_TIMEOUT_MS = 20_000;

const reason = await Namespaces.whyNot();

function testPartition(
  name: string,
  test: (running: RunningCluster, network: Namespaces) => Promise<void>,
): void {
  Deno.test({
    name: reason === null ? name : `${name} (skipped: ${reason})`,
    ignore: reason !== null,
    fn: () =>
      Namespaces.with((network) =>
        withCluster(ENVIRONMENT, (running) => test(running, network), network)
      ),
  });
}

Deno.test("A test network avoids the addresses that the host already uses", () => {
  const all = Array.from({ length: 256 }, (_, i) => `10.213.${i}.254`);
  assert.equal(freeSubnet(["127.0.0.1", ...all.toSpliced(21, 1)]), "10.213.21");
});

/**
 * Checks the cluster after a network partition has healed: every node accepts writes, and nothing
 * is lost.
 */
async function assertHealed(running: RunningCluster, history: History): Promise<void> {
  await running.restart();
  for (const [i, port] of running.clientPorts.entries()) {
    await until(`node ${i + 1} accepts entries`, async () => {
      const client = await RawClient.connect(port);
      const answer = await client.ask("PUT healed x");
      client.close();
      return answer === "OK";
    });
  }
  const written = new Set(history.attempts.map(({ topic }) => topic));
  await assertNothingLost(running.clientPorts, history, [...written]);
}

testPartition(
  "While any one node is isolated, the others stay available, and nothing is lost",
  async (running, network) => {
    await registerTopics(running.clientPorts[0]!, ["healed"]);
    const { history, load } = await loadTopics(running.clientPorts, TOPICS);
    for (const { options: { nodeId } } of running.nodes) {
      await untilAcknowledged(history, ACKNOWLEDGED);
      await network.isolate(nodeId);
      await untilAcknowledged(history, ACKNOWLEDGED);
      // Waits until the other nodes lead all partitions, and so have sealed the isolated node's
      // segments.
      await until("the others lead", () => leadsNothing(running.clientPorts[nodeId % 3]!, nodeId));
      await untilAcknowledged(history, ACKNOWLEDGED);
      await network.heal();
      await running.restart();
    }
    await load.stop();
    await assertHealed(running, history);
  },
);

testPartition(
  "An isolated Raft leader returns errors in bounded time, and no acknowledged message is lost",
  async (running, network) => {
    await registerTopics(running.clientPorts[0]!, ["healed"]);
    const { history, load } = await loadTopics(running.clientPorts, TOPICS);
    await untilAcknowledged(history, ACKNOWLEDGED);
    const { current_leader: leader } = await metricsOf(running.clientPorts[0]!);
    const cutOff = running.clientPorts[leader! - 1]!;
    await network.isolate(leader!);

    // It may accept writes until its lease expires. After the first error, all requests must fail.
    const client = await RawClient.connect(cutOff);
    await until("the minority refuses", async () => {
      const attempt = history.begin({ topic: "alpha", value: valueOf("m", history), writer: "m" });
      await client.send(`PUT alpha ${attempt.value}`);
      const answer = await client.receive(ERROR_TIMEOUT_MS);
      if (answer === "OK") history.settle(attempt, "ok");
      return answer.startsWith("ERR ");
    });
    for (const topic of TOPICS) {
      const attempt = history.begin({ topic, value: valueOf("n", history), writer: `n-${topic}` });
      await client.send(`PUT ${topic} ${attempt.value}`);
      assert.match(await client.receive(ERROR_TIMEOUT_MS), /^ERR /);
      await client.send(`GET ${topic}`);
      assert.match(await client.receive(ERROR_TIMEOUT_MS), /^ERR /);
    }
    await client.send("REGISTER minority");
    assert.match(await client.receive(ERROR_TIMEOUT_MS), /^ERR /);
    client.close();

    const majority = running.clientPorts[leader! % 3]!;
    await until("the majority has another Raft leader", async () => {
      const { current_leader: now } = await metricsOf(majority);
      return now !== null && now !== leader;
    });
    await untilAcknowledged(history, ACKNOWLEDGED);
    await network.heal();
    await untilAcknowledged(history, ACKNOWLEDGED);
    await load.stop();
    await assertHealed(running, history);
  },
);

testPartition(
  "An asymmetric network partition loses nothing",
  async (running, network) => {
    await registerTopics(running.clientPorts[0]!, ["healed"]);
    const { history, load } = await loadTopics(running.clientPorts, TOPICS);
    await untilAcknowledged(history, ACKNOWLEDGED);
    const others = (id: number) => [1, 2, 3].filter((other) => other !== id);

    // Node 2 can send, but receives nothing.
    for (const other of others(2)) await network.cut(other, 2);
    await untilAcknowledged(history, ACKNOWLEDGED);
    await until("others lead", () => leadsNothing(running.clientPorts[0]!, 2));
    await network.heal();
    await running.restart();

    // The Raft leader can receive, but not send. The other nodes must elect a new leader.
    const { current_leader: leader } = await metricsOf(running.clientPorts[0]!);
    for (const other of others(leader!)) await network.cut(leader!, other);
    await until("others lead", () => leadsNothing(running.clientPorts[leader! % 3]!, leader!));
    await untilAcknowledged(history, ACKNOWLEDGED);
    await network.heal();
    await running.restart();

    // Two nodes can't reach each other, but the third one can reach both.
    await network.cut(1, 3);
    await network.cut(3, 1);
    await untilAcknowledged(history, ACKNOWLEDGED);
    await network.heal();
    await untilAcknowledged(history, ACKNOWLEDGED);
    await load.stop();
    await assertHealed(running, history);
  },
);

testPartition(
  "While all nodes are isolated, no write is accepted, and the cluster recovers afterwards",
  async (running, network) => {
    const [port] = running.clientPorts as [number];
    await registerTopics(port, ["alone", "healed"]);
    assert.equal(await requestOnce(port, "PUT alone before"), "OK");
    for (const id of [1, 2, 3]) await network.isolate(id);
    const tried = await Promise.all(running.clientPorts.map(async (each, i) => {
      const client = await RawClient.connect(each);
      await client.send(`PUT alone within-${i}`);
      const answer = await client.receive(ERROR_TIMEOUT_MS);
      client.close();
      return answer;
    }));
    for (const answer of tried) assert.match(answer, /^ERR /);
    await network.heal();
    await assertHealed(running, new History());
    assert.equal(await requestOnce(port, "PUT alone after"), "OK");
    const read = await drainTopic("alone", running.clientPorts);
    assert.equal(read[0], "before");
    assert.equal(read.at(-1), "after");
    // A failed write may or may not be stored, but never twice.
    const within = read.slice(1, -1);
    assert.equal(new Set(within).size, within.length);
    for (const value of within) assert.match(value, /^within-[012]$/);
  },
);

const valueOf = (prefix: string, history: History) => `${prefix}-${history.attempts.length}`;

async function leadsNothing(port: number, nodeId: number): Promise<boolean> {
  const states = await Promise.all(TOPICS.map((topic) => stateOf(port, topic)));
  return states.every(({ leader_node: leader }) => leader !== nodeId);
}
