import assert from "node:assert/strict";
import { testRounds } from "../helpers/world/mod.ts";
import {
  assertNothingLost,
  drainTopic,
  History,
  killAll,
  type Load,
  loadTopics,
  nodesOf,
  NumberedLoad,
  pause,
  registerTopics,
  requestOnce,
  type RunningCluster,
  stateOf,
  STOP_TIMEOUT_MS,
  testOnBackends,
  until,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

const TOPICS = ["alpha", "beta", "gamma"] as const;
/** Small segments, so that some faults hit a rollover. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "300" };
/** Segments so small that other nodes roll over while a node stops. */
const STORM = { WALRUS_MAX_SEGMENT_ENTRIES: "30" };
/** Minimum number of acknowledged messages between two faults. */
const BETWEEN_FAULTS = 400;

/** Stops and restarts the nodes one by one while clients write. No message may be lost. */
async function restartOneByOne(
  running: RunningCluster,
  end: (node: RunningCluster["nodes"][number]) => Promise<unknown>,
): Promise<Load> {
  const ports = running.clientPorts;
  const shape = { writersPerTopic: 2, depth: 8, valueBytes: 700 };
  const { history, load } = await loadTopics(ports, TOPICS, shape);
  for (const node of running.nodes) {
    await untilAcknowledged(history, BETWEEN_FAULTS);
    await end(node);
    await untilAcknowledged(history, BETWEEN_FAULTS);
    await running.restart();
  }
  await untilAcknowledged(history, BETWEEN_FAULTS);
  await load.stop();
  assert.ok(load.reconnects >= running.nodes.length, `${load.reconnects} reconnects`);
  await assertNothingLost(ports, history, TOPICS);
  return load;
}

Deno.test("During a graceful rolling restart, clients only have to reconnect", async () => {
  await withCluster(STORM, async (running) => {
    const load = await restartOneByOne(running, async (node) => {
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
    });
    const lines = running.nodes.flatMap(({ options }) => running.logOf(options.nodeId));
    assert.deepEqual(load.errors, []);
    // No node was assigned a segment just before it stopped.
    assert.deepEqual(lines.filter((line) => /recovering a segment/.test(line)), []);
  });
});

Deno.test("After a rolling restart under load, leadership is soon rebalanced, and clients get no errors", async () => {
  // No segment fills up, so leaders change only through restarts and rebalancing.
  const environment = { WALRUS_BALANCE_AFTER_MS: "2000", WALRUS_MONITOR_CHECK_MS: "500" };
  await withCluster(environment, async (running) => {
    const { clientPorts: ports, nodes } = running;
    assert.equal(await requestOnce(ports[0]!, "REGISTER wide partitions=9"), "OK");
    const topics = [...TOPICS, "delta", "epsilon", "zeta"];
    const { history, load } = await loadTopics(ports, topics, { writersPerTopic: 1 });
    for (const node of nodes) {
      await untilAcknowledged(history, BETWEEN_FAULTS);
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
      await running.restart();
    }
    const leaderCount = async () => (await nodesOf(ports[0]!)).map((node) => node.leaderCount);
    // There are fifteen partitions, and possibly an internal one.
    await until("the leaders are spread", async () => {
      const counts = await leaderCount();
      return Math.min(...counts) >= 3 && Math.max(...counts) <= 7;
    });
    await untilAcknowledged(history, BETWEEN_FAULTS);
    await load.stop();
    const lines = nodes.flatMap(({ options }) => running.logOf(options.nodeId));
    assert.ok(lines.some((line) => line.includes("reduce leader imbalance")));
    assert.deepEqual(load.errors, []);
    await assertNothingLost(ports, history, topics);
  });
});

Deno.test("While a node shuts down, clients of other nodes get no errors and stay connected", async () => {
  await withCluster(STORM, async (running) => {
    const ports = running.clientPorts;
    const history = new History();
    const written: string[] = [];
    for (const [round, node] of [...running.nodes, ...running.nodes].entries()) {
      // Each round uses new topics, because values are unique only per topic and producer.
      const topics = TOPICS.map((topic) => `${topic}-${round}`);
      written.push(...topics);
      const others = ports.filter((port) => port !== node.options.clientPort);
      const shape = { writersPerTopic: 4, depth: 16, valueBytes: 300 };
      const { load } = await loadTopics(others, topics, { history, ...shape });
      await untilAcknowledged(history, BETWEEN_FAULTS);
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
      await untilAcknowledged(history, BETWEEN_FAULTS);
      await load.stop();
      assert.deepEqual([load.errors, load.reconnects], [[], 0], `node ${node.options.nodeId}`);
      await running.restart();
    }
    await assertNothingLost(ports, history, written);
  });
});

await testOnBackends(
  "After graceful restarts of all nodes under load, nothing is lost, and no log store needs recovery",
  async (backend) => {
    await withCluster({ ...backend, ...ENVIRONMENT }, async (running) => {
      const ports = running.clientPorts;
      const { history, load } = await loadTopics(ports, TOPICS, { depth: 8, valueBytes: 300 });
      for (let round = 0; round < 2; round++) {
        await untilAcknowledged(history, 400);
        const exits = await Promise.all(
          running.nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })),
        );
        for (const exit of exits) assert.deepEqual(exit, { code: 0, signal: null });
        await running.restart();
      }
      await untilAcknowledged(history, 400);
      await load.stop();
      for (const node of running.nodes) {
        const opened = running.logOf(node.options.nodeId)
          .filter((line) => line.includes("opened the log store"));
        assert.equal(opened.length, 3);
        // Check only the restarts, because the first start has no clean shutdown before it.
        for (const line of opened.slice(1)) assert.match(line, /clean=true/);
      }
      await assertNothingLost(ports, history, TOPICS);
    });
  },
);

await testOnBackends(
  "Idle topics keep their messages, segments and cursor across a shutdown and a kill -9 of all nodes",
  async (backend) => {
    await withCluster({ ...backend, ...ENVIRONMENT }, async (running) => {
      const [port] = running.clientPorts as [number];
      await registerTopics(port, ["rest"]);
      const values = Array.from({ length: 700 }, (_, i) => `entry ${i}`);
      for (const value of values) assert.equal(await requestOnce(port, `PUT rest ${value}`), "OK");
      const taken = values.splice(0, 310);
      for (const value of taken) assert.equal(await requestOnce(port, "GET rest"), `OK ${value}`);

      await Promise.all(running.nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
      await running.restart();
      const between = values.splice(0, 10);
      for (const value of between) assert.equal(await requestOnce(port, "GET rest"), `OK ${value}`);
      const { sealed_segments: sealedBefore } = await stateOf(port, "rest");

      await killAll(running.nodes);
      await running.restart();
      const { sealed_segments: sealedAfter, segments } = await stateOf(port, "rest");
      for (const [number, count] of Object.entries(sealedBefore)) {
        assert.equal(sealedAfter[number], count, `segment ${number}`);
      }
      assert.ok(!Object.values(segments).some((segment) => segment.may_have_lost));
      assert.deepEqual(await drainTopic("rest", running.clientPorts), values);
    });
  },
);

/** Partition counts of the nodes that are killed repeatedly, one after the other. */
const PARTITIONS = [3000, 1, 300, 20] as const;
const KILLS = 5;
/** Maximum delay before a kill, measured from the start of the load or of the node. */
const LIFE_MS_MAX = 800;

/** Repeatedly kills a node under load, and sometimes during startup. No message may be lost. */
async function killRepeatedly(running: RunningCluster, partitions: number): Promise<void> {
  const [node] = running.nodes as [RunningCluster["nodes"][number]];
  const [port] = running.clientPorts as [number];
  assert.equal(await requestOnce(port, `REGISTER many partitions=${partitions}`), "OK");
  const load = new NumberedLoad(port, "many", { partitions });
  for (let kill = 0; kill < KILLS; kill++) {
    const before = load.acknowledged;
    const writing = load.run();
    await until("something is acknowledged", () => load.acknowledged > before);
    await pause(Math.random() * LIFE_MS_MAX);
    await node.kill();
    await writing;
    for (; Math.random() < 0.3; await node.kill()) {
      node.start();
      await pause(Math.random() * LIFE_MS_MAX);
    }
    await running.restart();
    await load.check();
  }
  await load.checkAll();
}

await testOnBackends(
  "A node with up to 3,000 partitions starts after each kill -9 under load, and nothing is lost",
  async (backend) => {
    for (const turn of testRounds(2)) {
      const partitions = PARTITIONS[turn % PARTITIONS.length]!;
      await withCluster(backend, (running) => killRepeatedly(running, partitions), { nodes: 1 });
    }
  },
);
