import assert from "node:assert/strict";
import { openDisk } from "../../storage/disk/mod.ts";
import { openLogStore } from "../../storage/mod.ts";
import { RAFT_LOG_NAME } from "../../raft/mod.ts";
import type { TopicPage } from "../../server/protocols/http/api.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import {
  assertNothingLost,
  HEAP_MEASURED,
  heapBytesOf,
  History,
  loadTopics,
  requestHttp,
  type RunningCluster,
  STOP_TIMEOUT_MS,
  until,
  valueOf,
  withCluster,
} from "./mod.ts";

/** Enough topics for the cost of their segments to exceed the noise in the heap size. */
const TOPICS = ["storm", "gale", "squall"];
const ENTRIES = 10;
/**
 * Segments per topic before the first measurement. The total exceeds 1,024, so that the metadata
 * has a snapshot.
 */
const FIRST = 350;
/**
 * Additional segments per topic. Heaps with the same content differ by half a megabyte because of
 * JIT compilation. Spread over this many segments, that noise is negligible.
 */
const ROLLOVERS = 1050;
const STEP = 50;
/** Maximum cost of a segment, both on the heap and in the metadata on disk. */
const SEGMENT_BYTES_MAX = 1024;
/** Share of a node's replicas that must be cold. Open segments and surplus replicas never are. */
const COLD_SHARE_MIN = 0.98;
/** The heap of the single executable can't be measured. */
const IS_EXECUTABLE = Boolean(Deno.env.get("WALRUS_EXECUTABLE"));

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

/**
 * Returns the segment count of each topic. `STATE` responses would be large enough to slow down the
 * load.
 */
async function segmentsOf({ clientPorts }: RunningCluster): Promise<number[]> {
  const { topics } = await requestHttp<TopicPage>(clientPorts[0]!, "GET /v1/topics");
  return topics.map(({ segmentCount }) => segmentCount);
}

/** Writes through all nodes until each topic has `segments` segments. */
async function fill(running: RunningCluster, history: History, segments: number): Promise<void> {
  const shape = { writersPerTopic: 6, depth: 8, valueBytes: 50, prefix: `${segments}-` };
  const { load } = await loadTopics(running.clientPorts, TOPICS, { history, ...shape });
  // Proceed in steps with separate timeouts, because the host may be busy.
  for (let goal = Math.min(...await segmentsOf(running)); goal < segments;) {
    goal = Math.min(goal + STEP, segments);
    await until(`${goal} segments`, async () => Math.min(...await segmentsOf(running)) >= goal);
  }
  await load.stop();
}

/**
 * Waits for the steady state. Otherwise the number of replicas that are still warm depends on the
 * machine's speed.
 */
async function untilCold({ clientPorts }: RunningCluster): Promise<void> {
  for (const port of clientPorts) {
    await until("sealed replicas are cold", async () => {
      const cold = await valueOf(port, "walrus_storage_cold_replicas");
      return cold >= COLD_SHARE_MIN * await valueOf(port, "walrus_segment_replicas");
    });
  }
}

async function stopAll({ nodes }: RunningCluster): Promise<void> {
  const exits = await Promise.all(nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
  assert.deepEqual(exits.map(({ code }) => code), nodes.map(() => 0));
}

/** Restarts all nodes before measuring their heaps, so that earlier activity doesn't count. */
async function measureHeaps(
  running: RunningCluster,
): Promise<{ segments: number; heaps: number[] }> {
  await untilCold(running);
  await stopAll(running);
  await running.restart();
  return { segments: sum(await segmentsOf(running)), heaps: await heapBytesOf(running) };
}

/** Returns the size of a stopped node's metadata on disk: snapshots and Raft log. */
async function raftBytesOf(directory: string): Promise<number> {
  const disk = await openDisk({ directory, disableUring: true });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  const bytes = store.get(RAFT_LOG_NAME)!.payloadBytes;
  await store.close();
  await disk.close();
  return bytes;
}

Deno.test({
  name:
    "After three thousand rollovers under load, nothing is lost, and each segment costs less than 1 KB",
  ignore: IS_EXECUTABLE,
  fn: async () => {
    const environment = {
      WALRUS_MAX_SEGMENT_ENTRIES: `${ENTRIES}`,
      WALRUS_MONITOR_CHECK_MS: "2000",
      ...HEAP_MEASURED.environment,
    };
    await withCluster(environment, async (running) => {
      const history = new History();
      await fill(running, history, FIRST);
      const before = await measureHeaps(running);
      await fill(running, history, FIRST + ROLLOVERS);
      const after = await measureHeaps(running);
      const more = after.segments - before.segments;
      assert.ok(more >= 3000, `${more} rollovers`);
      const grown = sum(after.heaps) - sum(before.heaps);
      const each = grown / after.heaps.length / more;
      assert.ok(each < SEGMENT_BYTES_MAX, `${each} bytes of heap a segment`);
      await assertNothingLost(running.clientPorts, history, TOPICS);

      await stopAll(running);
      for (const { options } of running.nodes) {
        const each = await raftBytesOf(options.dataDir) / after.segments;
        assert.ok(each < SEGMENT_BYTES_MAX, `${each} bytes of metadata on disk a segment`);
      }
    }, { script: HEAP_MEASURED.script });
  },
});
