/**
 * `deno task benchmarks failover [NAME …] [--json] [--other FILE]`: measures three local nodes. It
 * reports how long a topic is unavailable after a leader crash, a network partition (`cuts`,
 * requires root) or a rollover. It also reports the throughput with three nodes and with two, and
 * the rate of empty polls. `--other` takes the `main.ts` of another version, and compares the poll
 * rates.
 *
 * @module
 */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { type BenchPlan, runBench } from "../../cli/bench/bench.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { RealClock, RealNetwork } from "../../world/real/mod.ts";
import { median } from "../peers/wire/median.ts";
import { cpuTimeUsOf, residentBytesOf } from "../../tests/process_usage.ts";
import {
  connectKafka,
  drainTopic,
  metricsOf,
  Namespaces,
  pause,
  RawClient,
  registerTopics,
  requestOnce,
  type RunningCluster,
  stateOf,
  until,
  withCluster,
} from "../../tests/cluster/mod.ts";

const { positionals: wished, values: options } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: { json: { type: "boolean" }, other: { type: "string" } },
});

const KILLS = 20;
const COORDINATOR_KILLS = 12;
const ROLLOVERS = 50;
const ROLLOVER_ENTRIES = 200;
const STORM_ROLLOVERS = 1000;
const STORM_ENTRIES = 10;
/** Number of repetitions of the rollover load, to distinguish growth from noise. */
const STORM_MARKS = 3;
const STORM_DEPTH = 8;
const WARM_UP_ENTRIES = 200;
const SIZE_BYTES = 726;
const PUT_SECONDS = 10;
const GET_SECONDS = 5;
const WARM_UP_SECONDS = 3;
const DEGRADED_ROUNDS = 6;
const DEGRADED_SECONDS = 5;
/** Time allowed for a restarted node to catch up, in milliseconds. */
const CATCH_UP_MS = 5000;
/** Retry interval, in milliseconds. */
const RETRY_MS = 5;
const CUT_RETRY_MS = 25;
/** Time after which the producer's node is considered down. */
const RESPONSE_TIMEOUT_MS = 30_000;
const SETTLE_MS = 2000;
const POLLERS = 64;
const POLL_SECONDS = 0.4;
const POLL_ROUNDS = 15;
const POLL_WARM_ROUNDS = 3;

type Report = Record<string, unknown>;

/**
 * Measures the time from kill −9 of a segment's leader to the first acknowledgement in the next
 * segment. The producer uses another node, with one request in flight. About a third of the kills
 * also hit the Raft leader.
 */
async function measureKills(running: RunningCluster): Promise<Report> {
  const ports = running.clientPorts;
  await registerTopics(ports[0]!, ["kills"]);
  const gapsMs: number[] = [];
  let raftLeaderToo = 0;
  for (let kill = 0; kill < KILLS; kill++) {
    await running.restart();
    await until(
      "the topic accepts messages",
      async () => await requestOnce(ports[0]!, "PUT kills before") === "OK",
    );
    await pause(SETTLE_MS);
    const { leader_node: leader, current_segment: segment } = await stateOf(ports[0]!, "kills");
    const { current_leader: raftLeader } = await metricsOf(ports[0]!);
    if (raftLeader === leader) raftLeaderToo++;
    const port = ports[leader % ports.length]!;
    const client = await RawClient.connect(port);
    assert.equal(await client.ask("PUT kills just before"), "OK");
    const killed = running.nodes[leader - 1]!;
    const startMs = performance.now();
    killed.signal("SIGKILL");
    for (;;) {
      await client.send("PUT kills after");
      const response = await client.receive(RESPONSE_TIMEOUT_MS);
      const nowMs = performance.now();
      const isNext = response === "OK" && (await stateOf(port, "kills")).current_segment > segment;
      if (isNext) {
        gapsMs.push(nowMs - startMs);
        break;
      }
      await pause(RETRY_MS);
    }
    client.close();
    await killed.exit;
  }
  await running.restart();
  return { kills: KILLS, raft_leader_too: raftLeaderToo, first_ack_ms: summary(gapsMs) };
}

/** Measures the time from kill −9 of the group coordinator to the next successful offset commit. */
async function measureCoordinator(running: RunningCluster): Promise<Report> {
  const ports = running.clientPorts;
  await registerTopics(ports[0]!, ["read"]);
  const partitions = [{ partitionIndex: 0, committedOffset: 0 }];
  const offsets = { groupId: "g", memberId: "", topics: [{ name: "read", partitions }] };
  /**
   * Finds the coordinator and commits to it, as a client does. Returns the coordinator, or `null`
   * on failure.
   */
  const commit = async (port: number) => {
    const ask = async <T>(port: number, call: (client: KafkaConnection) => Promise<T>) => {
      const client = await connectKafka(port);
      return await call(client).finally(() => client.close());
    };
    const found = await ask(port, (client) => client.ask("FindCoordinator", 2, { key: "g" }));
    if (found.errorCode !== 0) return null;
    const { topics } = await ask(found.port, (client) => client.ask("OffsetCommit", 5, offsets));
    return topics[0]!.partitions[0]!.errorCode === 0 ? found.nodeId : null;
  };
  const commitAtLast = async (port: number) => {
    for (;; await pause(RETRY_MS)) {
      const nodeId = await commit(port).catch(() => null);
      if (nodeId !== null) return nodeId;
    }
  };
  const gapsMs: number[] = [];
  for (let kill = 0; kill < COORDINATOR_KILLS; kill++) {
    await pause(SETTLE_MS);
    const coordinator = await commitAtLast(ports[0]!);
    const killed = running.nodes[coordinator - 1]!;
    const startMs = performance.now();
    killed.signal("SIGKILL");
    while (await commitAtLast(ports[coordinator % ports.length]!) === coordinator);
    gapsMs.push(performance.now() - startMs);
    await killed.exit;
    await running.restart();
  }
  return { kills: COORDINATOR_KILLS, first_commit_ms: summary(gapsMs) };
}

/**
 * Measures the time from the isolation of a segment's leader to the first acknowledgement in the
 * next segment. Requests to the isolated node hang, so each attempt uses a new connection.
 */
async function measureCuts(running: RunningCluster, network: Namespaces): Promise<Report> {
  const ports = running.clientPorts;
  await registerTopics(ports[0]!, ["cuts"]);
  const gapsMs: number[] = [];
  for (let cut = 0; cut < KILLS; cut++) {
    for (const port of ports) {
      await until(
        "the topic accepts messages",
        async () => await requestOnce(port, "PUT cuts x") === "OK",
      );
    }
    await pause(SETTLE_MS);
    const { leader_node: leader } = await stateOf(ports[0]!, "cuts");
    const port = ports[leader % ports.length]!;
    await network.isolate(leader);
    const startMs = performance.now();
    let gapMs = Infinity;
    const attempts: Promise<unknown>[] = [];
    for (; gapMs === Infinity; await pause(CUT_RETRY_MS)) {
      attempts.push(
        requestOnce(port, "PUT cuts after").then((response) => {
          if (response === "OK") gapMs = Math.min(gapMs, performance.now() - startMs);
        }),
      );
    }
    gapsMs.push(gapMs);
    await network.heal();
    await Promise.all(attempts);
  }
  return { cuts: KILLS, first_ack_ms: summary(gapsMs) };
}

/**
 * Measures the gaps between acknowledgements for a producer with one request in flight, with
 * rollovers and, as a baseline, without.
 */
async function measureRollovers(running: RunningCluster): Promise<Report> {
  const [port] = running.clientPorts as [number];
  await registerTopics(port, ["rolling"]);
  const rolling = await gapsOf(port, "rolling", ROLLOVER_ENTRIES * (ROLLOVERS + 1));
  const { current_segment: segment } = await stateOf(port, "rolling");
  assert.ok(segment > ROLLOVERS, `${segment} segments`);
  let control: number[] = [];
  await withCluster({ WALRUS_LOG_LEVEL: "warn" }, async ({ clientPorts }) => {
    const [quietPort] = clientPorts as [number];
    await registerTopics(quietPort, ["quiet"]);
    control = await gapsOf(quietPort, "quiet", rolling.length);
  });
  // A rollover gap runs from the last response of a full segment to the first of the next. Message
  // 0 has no gap.
  const between = rolling.filter((_, i) => (i + 1) % ROLLOVER_ENTRIES === 0);
  return {
    rollovers: segment - 1,
    rollover_gap_ms: summary(between),
    gap_ms: summary(rolling),
    gap_ms_without: summary(control),
  };
}

async function gapsOf(port: number, topic: string, count: number): Promise<number[]> {
  const client = await RawClient.connect(port);
  const gapsMs: number[] = [];
  assert.equal(await client.ask(`PUT ${topic} first`), "OK");
  let lastMs = performance.now();
  for (let i = 0; i < count; i++) {
    assert.equal(await client.ask(`PUT ${topic} ${i}`), "OK");
    const nowMs = performance.now();
    gapsMs.push(nowMs - lastMs);
    lastMs = nowMs;
  }
  client.close();
  return gapsMs;
}

/**
 * Measures rollovers and memory growth with segments of ten messages and a producer on each node.
 */
async function measureStorm(running: RunningCluster): Promise<Report> {
  const ports = running.clientPorts;
  await registerTopics(ports[0]!, ["storm"]);
  const perNode = Math.ceil(STORM_ROLLOVERS * STORM_ENTRIES / ports.length);
  // Warm up first, because the first segments have one-time costs.
  await Promise.all(ports.map((port, i) => produce(port, `warm-${i}`, WARM_UP_ENTRIES)));
  const marks = [await footprint(running)];
  const startMs = performance.now();
  for (let mark = 1; mark <= STORM_MARKS; mark++) {
    await Promise.all(ports.map((port, i) => produce(port, `${mark}-${i}`, perNode)));
    marks.push(await footprint(running));
  }
  const seconds = (performance.now() - startMs) / 1000;
  const read = await drainTopic("storm", ports);
  const entries = ports.length * (STORM_MARKS * perNode + WARM_UP_ENTRIES);
  const [first, second] = [marks[0]!, marks[1]!];
  const last = marks.at(-1)!;
  const rollovers = last.segments - first.segments;
  return {
    rollovers,
    rollovers_per_second: rollovers / seconds,
    entries,
    lost: entries - new Set(read).size,
    duplicated: read.length - new Set(read).size,
    marks,
    // Exclude the first thousand, during which a process is still growing to its steady-state size.
    rss_bytes_per_segment: last.rssMib.map((mib, i) =>
      Math.round((mib - second.rssMib[i]!) * 2 ** 20 / (last.segments - second.segments))
    ),
    state_bytes_per_segment: Math.round((last.stateBytes - first.stateBytes) / rollovers),
  };
}

/** Sends messages on one connection, with a few requests in flight. All requests must succeed. */
async function produce(port: number, name: string, count: number): Promise<void> {
  const client = await RawClient.connect(port);
  for (let i = 0; i < STORM_DEPTH; i++) await client.send(`PUT storm ${name}-${i}`);
  for (let i = 0; i < count; i++) {
    assert.equal(await client.receive(), "OK");
    if (i + STORM_DEPTH < count) await client.send(`PUT storm ${name}-${i + STORM_DEPTH}`);
  }
  client.close();
}

async function footprint(
  running: RunningCluster,
): Promise<{ rssMib: number[]; stateBytes: number; segments: number }> {
  const state = await requestOnce(running.clientPorts[0]!, "STATE storm");
  return {
    rssMib: running.nodes.map(({ pid }) => residentBytesOf(pid!) / 2 ** 20),
    stateBytes: state.length,
    segments: JSON.parse(state).current_segment,
  };
}

/** Runs a load. Also reports CPU time, which is largely independent of other load on the host. */
async function load(running: RunningCluster, plan: Partial<BenchPlan>): Promise<Report> {
  const addresses = running.nodes.filter((node) => node.isRunning)
    .map((node) => ({ host: "127.0.0.1", port: node.options.clientPort }));
  const nodes = running.nodes.flatMap(({ pid }) => pid === null ? [] : [pid]);
  const before = { nodes: nodes.map(cpuTimeUsOf), self: cpuTimeUsOf(Deno.pid) };
  const result = await runBench(
    {
      ratePerSecond: null,
      withTails: false,
      batch: null,
      kind: "put",
      addresses,
      connections: 256,
      depth: 16,
      sizeBytes: SIZE_BYTES,
      seconds: PUT_SECONDS,
      warmUpSeconds: 0,
      topics: 1,
      topicPrefix: "bench",
      ...plan,
    },
    { clock: new RealClock(), network: new RealNetwork() },
  );
  const perMessage = (us: number) => Math.round(us / result.messages * 100) / 100;
  const nodesUs = nodes.reduce((sum, pid, i) => sum + cpuTimeUsOf(pid) - before.nodes[i]!, 0);
  const clientUs = cpuTimeUsOf(Deno.pid) - before.self;
  return {
    per_second: Math.round(result.messages_per_second),
    latency_ms: result.latency_ms,
    cpu_us_per_message: { nodes: perMessage(nodesUs), client: perMessage(clientUs) },
  };
}

/** Measures PUT with three nodes, GET with one shared cursor, and PUT with one node down. */
async function measureLoad(running: RunningCluster): Promise<Report> {
  await load(running, { seconds: WARM_UP_SECONDS, topicPrefix: "warm" });
  const three = await load(running, {});
  const get = await load(running, { kind: "get", connections: 64, seconds: GET_SECONDS });
  await running.nodes[2]!.kill();
  await pause(SETTLE_MS);
  const two = await load(running, { topicPrefix: "degraded" });
  await running.restart();
  return { put_three_nodes: three, get_shared_cursor: get, put_one_dead: two };
}

/**
 * Measures PUT alternately with all nodes and with one node down, so that other load on the host
 * affects both cases. Each round kills a different node, and then lets it catch up.
 */
async function measureDegraded(running: RunningCluster): Promise<Report> {
  await load(running, { seconds: WARM_UP_SECONDS, topicPrefix: "warm" });
  const rounds: { all: Report; one_dead: Report; ratio: number; machine_load: number }[] = [];
  for (let round = 0; round < DEGRADED_ROUNDS; round++) {
    const plan = { seconds: DEGRADED_SECONDS, warmUpSeconds: 1 };
    const all = await load(running, { ...plan, topicPrefix: `all-${round}` });
    const victim = running.nodes[round % running.nodes.length]!;
    await victim.kill();
    await pause(SETTLE_MS);
    const one = await load(running, { ...plan, topicPrefix: `one-${round}` });
    await running.restart();
    await pause(CATCH_UP_MS);
    const ratio = Math.round(Number(one["per_second"]) / Number(all["per_second"]) * 100) / 100;
    rounds.push({ all, one_dead: one, ratio, machine_load: Deno.loadavg()[0]! });
  }
  return { rounds, ratio_percent: summary(rounds.map(({ ratio }) => 100 * ratio)) };
}

/** Connects a client that polls at the end of an empty partition. */
type Poller = () => Promise<{ poll: () => Promise<void>; close: () => void }>;

/**
 * Measures the rate of empty polls by {@link POLLERS} clients. With `--other`, a cluster of that
 * version also runs, and the two are measured alternately.
 */
async function measurePolls(running: RunningCluster): Promise<Report> {
  const versions = [await pollersOf(running)];
  const report: Report = {};
  const measure = async () => {
    for (const name of Object.keys(versions[0]!)) {
      const rates = versions.map((): number[] => []);
      for (let round = 0; round < POLL_WARM_ROUNDS + POLL_ROUNDS; round++) {
        for (const [at, pollers] of versions.entries()) {
          rates[at]!.push(await rateOf(pollers[name]!));
        }
      }
      const [own, other] = rates.map((all) => all.slice(POLL_WARM_ROUNDS));
      const ratios = other?.map((rate, round) => own![round]! / rate);
      report[name] = { per_second: median(own!), ratio: ratios && median(ratios).toFixed(2) };
    }
  };
  if (options.other === undefined) await measure();
  else {
    await withCluster({ WALRUS_LOG_LEVEL: "warn" }, async (other) => {
      versions.push(await pollersOf(other));
      await measure();
    }, { script: resolve(options.other) });
  }
  return report;
}

/**
 * Measures both protocols, on a partition leader that is the Raft leader and on one that is a Raft
 * follower.
 */
async function pollersOf(running: RunningCluster): Promise<Record<string, Poller>> {
  const ports = running.clientPorts;
  const topics = Array.from({ length: 2 * ports.length }, (_, i) => `polls-${i}`);
  await registerTopics(ports[0]!, topics);
  const { current_leader: raftLeader } = await metricsOf(ports[0]!);
  const states = await Promise.all(topics.map((topic) => stateOf(ports[0]!, topic)));
  const pollers: Record<string, Poller> = {};
  for (const role of ["leads", "follows"]) {
    const at = states.findIndex(({ leader_node: id }) =>
      (id === raftLeader) === (role === "leads")
    );
    const [topic, port] = [topics[at]!, ports[states[at]!.leader_node - 1]!];
    pollers[`kafka_${role}_raft`] = async () => {
      const client = await connectKafka(port);
      const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1024 }];
      const request = { maxWaitMs: 0, minBytes: 1, topics: [{ topic, partitions }] };
      const poll = async () => {
        const { responses } = await client.ask("Fetch", 11, request);
        assert.equal(responses[0]!.partitions[0]!.highWatermark, 0);
      };
      return { poll, close: () => client.close() };
    };
  }
  return pollers;
}

/** Returns the polls per second. Each client has one request in flight. */
async function rateOf(connect: Poller): Promise<number> {
  const clients = await Promise.all(Array.from({ length: POLLERS }, connect));
  const startMs = performance.now() + 100;
  const endMs = startMs + 1000 * POLL_SECONDS;
  let polls = 0;
  await Promise.all(clients.map(async ({ close, poll }) => {
    for (let nowMs = 0; nowMs < endMs; nowMs = performance.now()) {
      await poll();
      if (nowMs >= startMs) polls++;
    }
    close();
  }));
  return Math.round(polls / POLL_SECONDS);
}

function summary(values: readonly number[]): Record<"p50" | "p99" | "max", number> {
  const sorted = [...values].sort((a, b) => a - b);
  const at = (share: number) => Math.round(sorted[Math.ceil(share * sorted.length) - 1]! * 10) / 10;
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}

const MEASURES: Record<string, () => Promise<Report>> = {
  kills: () => measured({}, measureKills),
  coordinator: () => measured({}, measureCoordinator),
  cuts: async () => {
    const reason = await Namespaces.whyNot();
    if (reason !== null) return { skipped: `${reason}: install iproute2, and run as root` };
    return await Namespaces.with((network) =>
      measured({}, (running) => measureCuts(running, network), network)
    );
  },
  polls: () => measured({}, measurePolls),
  rollovers: () =>
    measured({ WALRUS_MAX_SEGMENT_ENTRIES: `${ROLLOVER_ENTRIES}` }, measureRollovers),
  storm: () => measured({ WALRUS_MAX_SEGMENT_ENTRIES: `${STORM_ENTRIES}` }, measureStorm),
  load: () => measured({}, measureLoad),
  degraded: () => measured({}, measureDegraded),
};

async function measured(
  environment: Record<string, string>,
  measure: (running: RunningCluster) => Promise<Report>,
  network?: Namespaces,
): Promise<Report> {
  let report: Report = {};
  const before = Deno.loadavg()[0];
  await withCluster({ WALRUS_LOG_LEVEL: "warn", ...environment }, async (running) => {
    report = await measure(running);
  }, network);
  return { ...report, machine_load: [before, Deno.loadavg()[0]] };
}

if (import.meta.main) {
  const names = wished.length > 0 ? wished : Object.keys(MEASURES);
  const report: Report = {};
  const out = (text: string) => Deno.stdout.writeSync(new TextEncoder().encode(`${text}\n`));
  for (const name of names) {
    const measure = MEASURES[name];
    if (!measure) {
      throw new Error(`Unknown case ${name}: expected ${Object.keys(MEASURES).join(", ")}`);
    }
    report[name] = await measure();
    if (!options.json) out(`${name} ${JSON.stringify(report[name], null, 2)}`);
  }
  if (options.json) out(JSON.stringify(report));
}
