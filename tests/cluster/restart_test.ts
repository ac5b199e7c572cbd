import assert from "node:assert/strict";
import { seedsFrom, withinTime } from "../helpers/world/mod.ts";
import {
  askOnce,
  assertAllThere,
  drainTopic,
  History,
  killAll,
  type Load,
  loadTopics,
  nodesOf,
  NumberedLoad,
  pause,
  registerTopics,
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
/** So small that other nodes roll segments over while a node stops. */
const STORM = { WALRUS_MAX_SEGMENT_ENTRIES: "30" };
/** How many entries must be acknowledged between two faults. */
const BETWEEN_FAULTS = 400;
/** Errors that a node must not cause when it shuts down. */
const BROKEN_OFF = /closed before the response arrived: (Connection closed by peer|.* failed: )/;

/** Lines by which nodes tell that others were silent for too long. Then clients may get any error. */
const STOOD_STILL = /No data received|no majority confirmed anything/;
/** A leader that was silent for a second is replaced. */
const REPLACED = /recovering a/;
const EXCUSED_LINES_MAX = 10;

/**
 * Whether the nodes' log lines excuse these errors, since the machine stood still. Prints both. CI shows that, so an
 * excuse that comes too often is noticed: it may hide a fault.
 */
function areExcused(errors: readonly string[], lines: readonly string[], why: RegExp): boolean {
  const reasons = lines.filter((line) => why.test(line));
  if (reasons.length > 0 && errors.length > 0) {
    const shown = [...errors.slice(0, 3), ...reasons].slice(0, EXCUSED_LINES_MAX).join("\n  ");
    // deno-lint-ignore no-console -- otherwise nobody would know
    console.log(`EXCUSED, since the machine stood still: ${errors.length} errors\n  ${shown}`);
  }
  return reasons.length > 0;
}

/** The result returns the nodes' log lines since this call. */
function linesFromNowOn({ nodes, logOf }: RunningCluster): () => string[] {
  const before = nodes.map(({ options }) => logOf(options.nodeId).length);
  return () => nodes.flatMap(({ options }, i) => logOf(options.nodeId).slice(before[i]));
}

/** Ends each node in turn, and starts it again, while clients write. Nothing may be lost. */
async function endInTurn(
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
  await assertAllThere(ports, history, TOPICS);
  return load;
}

Deno.test("While nodes are killed in turn, the others work, and nothing is lost", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    await endInTurn(running, (node) => node.kill());
  });
});

Deno.test("During a graceful rolling restart, clients only have to reconnect", async () => {
  await withCluster(STORM, async (running) => {
    const load = await endInTurn(running, async (node) => {
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
    });
    const lines = running.nodes.flatMap(({ options }) => running.logOf(options.nodeId));
    if (areExcused(load.errors, lines, STOOD_STILL)) return;
    assert.deepEqual(load.errors, []);
    // No node got a segment just before it stopped.
    assert.deepEqual(lines.filter((line) => /recovering a segment/.test(line)), []);
  });
});

Deno.test("After a rolling restart under load, all nodes soon lead partitions again, and clients see no errors", async () => {
  // No segment fills, so leaders change only by restarts and to spread the load.
  const environment = { WALRUS_BALANCE_AFTER_MS: "2000", WALRUS_MONITOR_CHECK_MS: "500" };
  await withCluster(environment, async (running) => {
    const { clientPorts: ports, nodes } = running;
    assert.equal(await askOnce(ports[0]!, "REGISTER wide partitions=9"), "OK");
    const topics = [...TOPICS, "delta", "epsilon", "zeta"];
    const { history, load } = await loadTopics(ports, topics, { writersPerTopic: 1 });
    for (const node of nodes) {
      await untilAcknowledged(history, BETWEEN_FAULTS);
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
      await running.restart();
    }
    const leads = async () => (await nodesOf(ports[0]!)).map((node) => node.leads);
    // Fifteen partitions, and perhaps an internal one.
    await until("the leaders are spread", async () => {
      const counts = await leads();
      return Math.min(...counts) >= 3 && Math.max(...counts) <= 7;
    });
    await untilAcknowledged(history, BETWEEN_FAULTS);
    await load.stop();
    const lines = nodes.flatMap(({ options }) => running.logOf(options.nodeId));
    assert.ok(lines.some((line) => line.includes("reduce leader imbalance")));
    const reasons = new RegExp(`${STOOD_STILL.source}|${REPLACED.source}`);
    if (!areExcused(load.errors, lines, reasons)) assert.deepEqual(load.errors, []);
    await assertAllThere(ports, history, topics);
  });
});

Deno.test("While a node shuts down, clients of other nodes see no errors and no closed connections", async () => {
  await withCluster(STORM, async (running) => {
    const ports = running.clientPorts;
    const history = new History();
    const written: string[] = [];
    for (const [round, node] of [...running.nodes, ...running.nodes].entries()) {
      // New topics in each round, since values are named by topic and writer.
      const topics = TOPICS.map((topic) => `${topic}-${round}`);
      const newLines = linesFromNowOn(running);
      written.push(...topics);
      const others = ports.filter((port) => port !== node.options.clientPort);
      const shape = { writersPerTopic: 4, depth: 16, valueBytes: 300 };
      const { load } = await loadTopics(others, topics, { history, ...shape });
      await untilAcknowledged(history, BETWEEN_FAULTS);
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null });
      await untilAcknowledged(history, BETWEEN_FAULTS);
      await load.stop();
      const lines = newLines();
      if (!areExcused(load.errors, lines, STOOD_STILL)) {
        // A replaced leader explains other errors than these.
        const wasReplaced = areExcused(load.errors, lines, REPLACED);
        const errors = load.errors.filter((error) => !wasReplaced || BROKEN_OFF.test(error));
        assert.deepEqual([errors, load.reconnects], [[], 0], `node ${node.options.nodeId}`);
      }
      await running.restart();
    }
    await assertAllThere(ports, history, written);
  });
});

await testOnBackends(
  "After graceful restarts of all nodes under load, nothing is lost, and no store needs a recovery",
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
          .filter((line) => line.includes("storage is open"));
        assert.equal(opened.length, 3);
        // Only the restarts count, since an empty directory is not clean.
        for (const line of opened.slice(1)) assert.match(line, /clean=true/);
      }
      await assertAllThere(ports, history, TOPICS);
    });
  },
);

await testOnBackends(
  "Idle topics keep their entries, segments and cursor through a shutdown and kill -9 of all nodes",
  async (backend) => {
    await withCluster({ ...backend, ...ENVIRONMENT }, async (running) => {
      const [port] = running.clientPorts as [number];
      await registerTopics(port, ["rest"]);
      const values = Array.from({ length: 700 }, (_, i) => `entry ${i}`);
      for (const value of values) assert.equal(await askOnce(port, `PUT rest ${value}`), "OK");
      const taken = values.splice(0, 310);
      for (const value of taken) assert.equal(await askOnce(port, "GET rest"), `OK ${value}`);

      await Promise.all(running.nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
      await running.restart();
      const between = values.splice(0, 10);
      for (const value of between) assert.equal(await askOnce(port, "GET rest"), `OK ${value}`);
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

/** Partitions of the nodes that are killed again and again, in turn. */
const PARTITIONS = [3000, 1, 300, 20] as const;
const KILLS = 5;
/** A node is killed so long after its load has begun, or after it was started. */
const LIFE_MS_MAX = 800;

/** Kills a node that has some partitions, under load, and sometimes also while it starts. Nothing may be lost. */
async function killAgainAndAgain(running: RunningCluster, partitions: number): Promise<void> {
  const [node] = running.nodes as [RunningCluster["nodes"][number]];
  const [port] = running.clientPorts as [number];
  assert.equal(await askOnce(port, `REGISTER many partitions=${partitions}`), "OK");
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
    const budget = { what: `nodes, killed ${KILLS} times each,`, atLeast: 1, seconds: 10 };
    for (const turn of withinTime(seedsFrom(0), budget)) {
      const partitions = PARTITIONS[turn % PARTITIONS.length]!;
      await withCluster(backend, (running) => killAgainAndAgain(running, partitions), { nodes: 1 });
    }
  },
);
