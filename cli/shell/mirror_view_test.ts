import assert from "node:assert/strict";
import type { Mirror } from "../../server/protocols/http/api.ts";
import { planLines, statusLines } from "./mirror_view.ts";

const TOPICS = Array.from({ length: 1000 }, (_, i) => ({
  name: `t${i}`,
  partitions: 2,
  records: 10,
  bytes: i,
  stoppedPartitions: i === 500 ? 1 : 0,
  lagRecords: i === 7 ? null : i,
  lagMs: 0,
}));

Deno.test("planLines() shows the largest topics, groups reasons and escapes the source's text", () => {
  const skipped = TOPICS.map(({ name }) => ({ topic: name, reason: "it exists" }));
  const lines = planLines({ clusterId: "\x1b[2J", topics: TOPICS, skipped, differences: [] }, {});
  assert.match(lines[0]!, /: 1,000 topics, 2,000 partitions, 10,000 records, 500 kB$/);
  assert.ok(!lines[0]!.includes("\x1b"));
  assert.match(lines[3]!, /^t999 /);
  assert.deepEqual(lines.slice(23, -1), [
    "… and 980 more topics. Use --all to list them.",
    "",
    "Not copied:",
  ]);
  assert.match(lines.at(-1)!, /^ {2}- it exists: t0, .* t116 and 883 more \(--all lists all\)$/);
});

Deno.test("statusLines() shows stopped topics first, then unknown and large lags", () => {
  const mirror: Mirror = {
    copiesAcls: false,
    promotedTopics: 0,
    name: "m",
    bootstrap: "k:1",
    configFile: "",
    include: ".*",
    exclude: "",
    bytesPerSecond: 0,
    copiedBytesPerSecond: 0,
    copiedRecordsPerSecond: 0,
    state: "running",
    lagRecords: null,
    lagMs: 0,
    topics: TOPICS,
    problems: Array(100).fill({ kind: "stopped", text: "text", advice: "advice" }),
  };
  const lines = statusLines(mirror, {});
  assert.equal(lines[0], "Mirror m is running, with 1 stopped partition");
  assert.deepEqual(lines.slice(8, 11).map((line) => line.split(" ")[0]), ["t500", "t7", "t999"]);
  assert.ok(lines.length < 45);
  assert.ok(statusLines(mirror, { all: true }).length > 1200);
});
