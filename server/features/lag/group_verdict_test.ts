import assert from "node:assert/strict";
import type { GroupReport } from "../../common/mod.ts";
import type { RebalanceEvent, RebalanceReason } from "../groups/mod.ts";
import { type Stall, stallFinder, stallsOf, type Verdict, verdictOf } from "./group_verdict.ts";

/** Written by `tests/conformance/kafka/record_groups.ts`. A position is `member:committed:lag`. */
const RECORDINGS = new URL(
  "../../../tests/conformance/kafka/group_recordings.tsv",
  import.meta.url,
);
const CLIENT_IDS: Readonly<Record<string, string>> = {
  java: "consumer-g-1",
  kafkajs: "kafkajs",
  librdkafka: "rdkafka",
  walrus: "walrus-client",
};

function reportOf(library: string, fields: readonly string[]): GroupReport {
  const positions = fields.map((field, partition) => {
    const [member, committed, lag] = field.split(":");
    const offsets = { committedOffset: Number(committed), lag: Number(lag), endOffset: 0 };
    return { topic: "t", partition, member: member || null, committed_ms: null, ...offsets };
  });
  const ids = new Set(positions.flatMap(({ member }) => member ?? []));
  return {
    group: "g",
    type: "classic",
    state: "stable",
    assignor: library === "kafkajs" ? "RoundRobinAssigner" : "range",
    members: [...ids].map((id) => ({ id, clientId: CLIENT_IDS[library]!, host: "::1" })),
    positions,
    topics: [],
    lag: null,
  };
}

/** Replays lines of seconds and fields. Returns the verdicts that mark the group as stuck. */
function replay(library: string, lines: readonly string[][], lagMs = Infinity): Verdict[] {
  const verdicts = new Set<Verdict>();
  const rebalances: RebalanceEvent[] = [];
  let stalls: Stall[] = [];
  for (const [seconds, ...fields] of lines) {
    const atMs = 1000 * Number(seconds);
    if (fields.length === 1) {
      const reason = fields[0] as RebalanceReason;
      rebalances.unshift({ atMs, reason, clientId: CLIENT_IDS[library]!, host: "::1" });
      continue;
    }
    const report = reportOf(library, fields);
    stalls = stallsOf(report, { atMs, before: stalls, rebalances });
    for (const position of report.positions) {
      const stall = stallFinder(report, stalls)(position);
      const verdict = stall && verdictOf({ ...position, lagMs, nowMs: atMs, stall });
      if (verdict && verdict !== "silent") verdicts.add(verdict);
    }
  }
  return [...verdicts];
}

Deno.test("Of the recorded consumers, only those that hang or crash are stuck", () => {
  const lines = Deno.readTextFileSync(RECORDINGS).trim().split("\n").map((line) =>
    line.split("\t")
  );
  const groups = Map.groupBy(lines, ([name]) => name!);
  assert.equal(groups.size, 24);
  for (const [name, recording] of groups) {
    const [library, behavior] = name.split("-");
    const verdicts = replay(library!, recording.map((line) => line.slice(1)));
    // A hung KafkaJS stops its heartbeats, so its group is reported as having no members.
    const isStuck = behavior === "crashing" || (behavior === "hung" && library !== "kafkajs");
    assert.equal(verdicts.length > 0, isStuck, `${name}: ${verdicts}`);
  }
});

Deno.test("A member is judged by its own partitions, and by the age of its next message", () => {
  const beside = (member: string) =>
    [0, 30, 60, 90].map((seconds) => [`${seconds}`, "a:5:9", `${member}:${seconds}:9`]);
  assert.deepEqual(replay("java", beside("a")), []);
  assert.deepEqual(replay("java", beside("b")), ["hung"]);
  assert.deepEqual(replay("java", beside("b"), 100), []);
});

Deno.test("A rolling deploy of members that share a host is not a crash loop", () => {
  const after = (length: number) =>
    replay("librdkafka", [
      ["0", "a:5:9", "b:5:9", "c:5:9"],
      ...Array.from({ length }, () => [["30", "left"], ["30", "joined"]]).flat(),
      ["60", "d:5:9", "e:5:9", "f:5:9"],
    ]);
  assert.deepEqual(after(3), []);
  assert.deepEqual(after(4), ["crashing"]);
});
