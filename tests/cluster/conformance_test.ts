/**
 * Kills real processes under load, and validates their trace events (`WALRUS_TRACE`) against the
 * specification.
 */

import assert from "node:assert/strict";
import type { TraceEvent } from "../../server/replication/segment/mod.ts";
import { mergeTraces, parseTrace } from "../conformance/replication/merge.ts";
import {
  History,
  killAll,
  requestOnce,
  type RunningCluster,
  startWriters,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";
import { fetchValues } from "./batches.ts";

const TOPIC = "alpha";
const ACKNOWLEDGED_MIN = 300;
const TAKES = 40;
/** Number of messages to fetch from each node. */
const FETCHED = 10;
/** Number of characters to print from a report. The report starts with the rejected event. */
const REPORT_CHARACTERS = 6000;

/** Consumes some messages through each running node. */
async function takeSome(running: RunningCluster): Promise<void> {
  for (let i = 0; i < TAKES; i++) {
    await requestOnce(running.clientPorts[i % running.clientPorts.length]!, `GET ${TOPIC}`).catch(
      () => {},
    );
  }
}

/** Fetches the newest messages from each running node. */
async function fetchNewest(running: RunningCluster): Promise<void> {
  for (const port of running.clientPorts) {
    try {
      const response = await fetch(`http://127.0.0.1:${port}/v1/topics/${TOPIC}/offsets`);
      const next: number = (await response.json()).partitions[0].lastStableOffset ?? 0;
      for (let offset = next - FETCHED; offset < next; offset++) {
        await fetchValues(port, TOPIC, { offset, query: "maxBytes=500" });
      }
    } catch {
      // The node is down, or has no leader.
    }
  }
}

async function tracesOf(folder: string, running: RunningCluster): Promise<TraceEvent[][]> {
  const files = running.nodes.map((_, i) => `${folder}/node-${i + 1}.jsonl`);
  return (await Promise.all(files.map((file) => Deno.readTextFile(file)))).map(parseTrace);
}

Deno.test("The specification allows every step of three processes that are killed under load", async () => {
  const folder = await Deno.makeTempDir({ prefix: "walrus-trace-" });
  const environment = { WALRUS_TRACE: folder, WALRUS_MAX_SEGMENT_ENTRIES: "100" };
  try {
    let traces: TraceEvent[][] = [];
    await withCluster(environment, async (running) => {
      const history = new History();
      const shape = { history, topic: TOPIC, depth: 4, valueBytes: 100 };
      assert.equal(await requestOnce(running.clientPorts[0]!, `REGISTER ${TOPIC}`), "OK");
      for (const [round, node] of running.nodes.entries()) {
        const writers = await startWriters(running.clientPorts, { ...shape, name: `r${round}` });
        await untilAcknowledged(history, ACKNOWLEDGED_MIN);
        await fetchNewest(running);
        await node.kill();
        await takeSome(running);
        await untilAcknowledged(history, ACKNOWLEDGED_MIN);
        await running.restart();
        await Promise.all(writers.map((writer) => writer.stop()));
      }
      const writers = await startWriters(running.clientPorts, {
        ...shape,
        name: `r${running.nodes.length}`,
      });
      await untilAcknowledged(history, ACKNOWLEDGED_MIN);
      await killAll(running.nodes);
      await Promise.all(writers.map((writer) => writer.stop()));
      await running.restart();
      await takeSome(running);
      await killAll(running.nodes);
      traces = await tracesOf(folder, running);
    });
    const { problem, order } = mergeTraces(traces);
    assert.equal(problem, null, problem?.slice(0, REPORT_CHARACTERS));
    for (
      const kind of [
        "fence",
        "decide",
        "proposeSeal",
        "takeCount",
        "take",
        "read",
        "commit",
        "refreshLease",
      ]
    ) {
      assert.ok(order.some((event) => event.kind === kind), `no event ${kind} in the traces`);
    }
    const readers = order.flatMap((event) => event.kind === "read" ? [event.node] : []);
    assert.equal(new Set(readers).size, traces.length, "every node was read");
    assertRejectedWithout(traces, "fence");
    assertRejectedWithout(traces, "refreshLease");
    assertRejectedWithout(traces, "replicaAppend");
    assertRejectedWithout(traces, "takeCount");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

/**
 * Proves that the check can fail: the same traces must be rejected if the events of one kind are
 * removed.
 */
function assertRejectedWithout(traces: readonly TraceEvent[][], kind: TraceEvent["kind"]): void {
  const maimed = traces.map((trace) => trace.filter((event) => event.kind !== kind));
  assert.notEqual(
    mergeTraces(maimed).problem,
    null,
    `the traces are accepted without ${kind} events`,
  );
}
