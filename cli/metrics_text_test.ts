import { RealClock } from "../world/real/mod.ts";
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import type { NodeMetrics } from "../client/mod.ts";
import { expositionOf, metricsTextOf } from "./metrics_text.ts";

const metricsText = metricsTextOf(".", {
  certificateEndMs: () => Date.UTC(2027, 0, 1),
  clock: new RealClock(),
});

const TOPIC = {
  segments: 3,
  leader_node: 1,
  first_offset: 20,
  sealed_bytes: 1000,
  under_replicated_segments: 1,
  lossy_segments: 0,
  recovering: false,
  partition: 0,
};

/** Reports of a node. Tests may change them. */
class FakeReports {
  leader: number | null = 2;
  storageFailure: string | null = null;
  topics = () =>
    this.#answer([
      // The cursor points to trimmed entries.
      { ...TOPIC, topic: "logs", next_offset: 50, cursor_offset: 10 },
      { ...TOPIC, topic: "elsewhere", next_offset: null, cursor_offset: null },
      { ...TOPIC, topic: "orders", next_offset: null, cursor_offset: null },
      { ...TOPIC, topic: "orders", partition: 1, next_offset: 60, cursor_offset: 50 },
      { ...TOPIC, topic: "$cursors", next_offset: 50, cursor_offset: 0 },
    ]);
  nodes = () => this.#answer([{ id: 1, isLive: true }, { id: 2, isLive: false }]);
  metrics = () =>
    this.#answer({
      id: 1,
      current_leader: this.leader,
      storage_failure: this.storageFailure,
      version: "1.2.3",
      appends: { entries: 7, commit_latency_ms: { p50: 1.5 } },
      replication_lag: {},
      groups: {
        groups: 2,
        members: 2,
        lags: [
          { group: "billing", topic: "logs", lag: 6, members: 2 },
          { group: "billing", topic: "orders", lag: 0, members: 2 },
        ],
      },
    });

  #answer(value: unknown): Promise<never> {
    return Promise.resolve(value as never);
  }
}

Deno.test("metricsTextOf() has what this node leads or coordinates, and the cluster from one node", async () => {
  const reports = new FakeReports();
  const { text, type } = await metricsText(reports);
  assert.match(type, /^text\/plain; version=0\.0\.4/);
  const lines = text.split("\n");
  assert.ok(lines.includes("walrus_tls_certificate_end_seconds 1798761600"), text);
  assert.match(text, /^walrus_volume_size_bytes [1-9]\d*$/m);
  for (
    const line of [
      "# TYPE walrus_appended_entries_total counter",
      "walrus_appended_entries_total 7",
      "# TYPE walrus_commit_latency_seconds summary",
      `walrus_commit_latency_seconds{quantile="0.5"} 0.0015`,
      `walrus_node_live{node="2"} 0`,
      `walrus_topic_unread_entries{topic="logs"} 30`,
      `walrus_topic_unread_entries{topic="orders",partition="1"} 10`,
      `walrus_group_lag_messages{group="billing",topic="logs"} 6`,
      `walrus_group_members{group="billing"} 2`,
    ]
  ) assert.ok(lines.includes(line), `${line} in ${text}`);
  // Other nodes lead the topic and the metadata, and report them. No node lags.
  assert.doesNotMatch(text, /elsewhere|replication_lag|under_replicated/);
  // Nobody reads internal topics: an alarm on their unread entries would never end.
  assert.doesNotMatch(text, /topic_unread_entries\{topic="\$cursors"/);

  reports.leader = 1;
  const { text: all } = await metricsText(reports);
  for (const topic of ["logs", "elsewhere"]) {
    assert.match(
      all,
      new RegExp(`^walrus_topic_under_replicated_segments.topic="${topic}". 1$`, "m"),
    );
    assert.match(all, new RegExp(`^walrus_topic_recovering.topic="${topic}". 0$`, "m"));
  }

  reports.storageFailure = "Read-only file system.";
  assert.match((await metricsText(reports)).text, /^walrus_storage_failed 1$/m);
});

Deno.test("expositionOf() lets other tasks run while it formats many topics", async () => {
  const partitions = Array.from({ length: 10_000 }, (_, i) => ({
    ...TOPIC,
    topic: `topic-${i}`,
    next_offset: 50,
    cursor_offset: 10,
  }));
  let turns = 0;
  let isOver = false;
  const counting = (async () => {
    for (; !isOver; turns++) await setImmediate();
  })();
  const metrics = { ...await new FakeReports().metrics() as NodeMetrics, version: 'a\\b"c' };
  const text = await expositionOf({
    ...{ metrics, nodes: [], partitions, volume: null },
    certificateEndMs: null,
  }, new RealClock().turns);
  assert.doesNotMatch(text, /certificate/);
  isOver = true;
  await counting;
  assert.ok(text.includes('walrus_info{version="a\\\\b\\"c",'), text.slice(0, 200));
  assert.ok(text.includes('\nwalrus_topic_unread_entries{topic="topic-9999"} 30\n'));
  assert.ok(turns > 10, `${turns} turns`);
});
