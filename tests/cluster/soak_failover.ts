/**
 * `deno run -A tests/cluster/soak_failover.ts MINUTES FAULT …` repeatedly injects faults into three local nodes under a
 * light load. It exits with 1 if an acknowledged message is lost or duplicated, or if a failover occurs without a kill.
 *
 * | fault | effect on a random node |
 * | ----- | ----------------------------- |
 * | `kills` | SIGKILL, and a restart |
 * | `pauses` | SIGSTOP for a second |
 * | `resets` | resets its incoming inter-node connections, or those of all nodes (`ss -K`, requires root) |
 *
 * @module
 */

// deno-lint-ignore-file no-console
import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/mod.ts";
import {
  assertNothingLost,
  checkTopic,
  describeProblems,
  fetchTopic,
  type History,
  loadTopics,
  mustRun,
  pause,
  type RunningCluster,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

/** Duration of a round, in milliseconds. Each round has its own topics, and verifies them at the end. */
const ROUND_MS = 120_000;
/** One topic for each node to lead. */
const TOPICS = 3;
const LOAD = { writersPerTopic: 2, depth: 4, pauseMs: 100 } as const;

interface Fault {
  /** Mean delay after the fault, in milliseconds. */
  restMs: number;
  strike(running: RunningCluster, node: LocalNode): Promise<void>;
}

const FAULTS: Readonly<Record<string, Fault>> = {
  kills: {
    restMs: 10_000,
    strike: async (running, node) => {
      await node.kill();
      await pause(Math.random() * 2000);
      await running.restart();
    },
  },
  pauses: {
    restMs: 2500,
    strike: async (_, node) => {
      node.signal("SIGSTOP");
      await pause(1000);
      node.signal("SIGCONT");
    },
  },
  resets: {
    restMs: 2500,
    strike: async (running, node) => {
      const before = countLines(running, /connection to peer lost/);
      const ports = (Math.random() < 0.5 ? [node] : running.nodes)
        .map(({ options }) => `dport = :${options.raftPort}`);
      await mustRun("ss", "-K", "-t", "dst", "127.0.0.1", "and", `( ${ports.join(" or ")} )`);
      for (let looks = 0; countLines(running, /connection to peer lost/) === before; looks++) {
        assert.ok(looks < 100, "ss -K has reset nothing: it needs root, and INET_DIAG_DESTROY");
        await pause(100);
      }
    },
  },
};

function countLines({ logOf, nodes }: RunningCluster, pattern: RegExp): number {
  return nodes.flatMap(({ options }) => logOf(options.nodeId)).filter((line) => pattern.test(line))
    .length;
}

async function soak(running: RunningCluster, minutes: number, names: string[]): Promise<void> {
  const { clientPorts: ports, nodes } = running;
  const startMs = performance.now();
  const endMs = startMs + minutes * 60_000;
  const counts = Object.fromEntries(names.map((name) => [name, 0]));
  const rounds: { history: History; topics: string[] }[] = [];
  const recoveries = () =>
    countLines(running, /recovering (a segment|segments) after a leader failure/);
  let failovers = 0;
  for (let strikes = 0; performance.now() < endMs;) {
    const topics = Array.from({ length: TOPICS }, (_, i) => `soak-${rounds.length}-${i}`);
    const { history, load } = await loadTopics(ports, topics, LOAD);
    rounds.push({ history, topics });
    const roundEndMs = Math.min(endMs, performance.now() + ROUND_MS);
    while (performance.now() < roundEndMs) {
      const name = names[strikes++ % names.length]!;
      const node = nodes[Math.floor(Math.random() * nodes.length)]!;
      const before = recoveries();
      await FAULTS[name]!.strike(running, node);
      counts[name]!++;
      await pause(FAULTS[name]!.restMs * (0.5 + Math.random()));
      await untilAcknowledged(history, 1);
      if (name === "kills" || recoveries() === before) continue;
      failovers++;
      console.log(`a failover after ${name} of node ${node.options.nodeId}:`);
      for (const { options: { nodeId } } of nodes) {
        for (const line of running.logOf(nodeId).slice(-15)) console.log(`  ${nodeId} | ${line}`);
      }
    }
    await load.stop();
    await assertNothingLost(ports, history, topics);
    const sum = (outcome: "ok" | "unknown") =>
      rounds.reduce((sum, { history }) => sum + history.count(outcome), 0);
    console.log(JSON.stringify({
      minutes: Math.round((performance.now() - startMs) / 6000) / 10,
      ...counts,
      acknowledged: sum("ok"),
      unknown: sum("unknown"),
      needless_failovers: failovers,
    }));
  }
  // Later faults must not have lost data from earlier rounds.
  for (const { history, topics } of rounds) {
    for (const topic of topics) {
      const read = await fetchTopic(topic, ports[0]!);
      assert.equal(describeProblems(checkTopic(history.ofTopic(topic), read)), "", topic);
    }
  }
  console.log("nothing acknowledged is lost or repeated");
  assert.equal(failovers, 0, "failovers without a kill");
}

if (import.meta.main) {
  const [minutes, ...names] = Deno.args;
  if (!(Number(minutes) > 0) || names.length === 0 || !names.every((name) => name in FAULTS)) {
    console.error(`Give the minutes, and some of: ${Object.keys(FAULTS).join(", ")}`);
    Deno.exit(2);
  }
  await withCluster({}, (running) => soak(running, Number(minutes), names));
}
