import assert from "node:assert/strict";
import { VALUES } from "./peers/rows/everyday.ts";
import type { Results } from "./peers/turns.ts";
import { publishedFiles, readRecorded, workloadsOf } from "./published.ts";

function resultsOf(all: Record<string, number[]>): Results {
  const servers = Object.entries(all).map(([name, rounds]) => {
    const samples = new Map(Object.values(VALUES).map((value) => [value, rounds]));
    samples.set(VALUES.overallP99, [0.9 * Math.max(...rounds)]);
    return [name, { version: "9.9", samples }] as const;
  });
  return { servers: new Map(servers), skipped: new Map(), noise: new Map() };
}

Deno.test("The README, its chart and the performance page show the recorded results", () => {
  for (const [file, text] of publishedFiles()) {
    assert.equal(Deno.readTextFileSync(file), text, "run `deno task readme:speed`");
  }
});

Deno.test("The recorded turns last ten seconds, and the percentiles cover a minute", () => {
  for (const { row, servers } of readRecorded()) {
    for (const turns of Object.values(servers)) {
      const seconds = turns[VALUES.seconds]!;
      const message = `${row} has turns of ${seconds} s`;
      assert.ok(Math.min(...seconds) >= 10, message);
      if (VALUES.overallP99 in turns) assert.ok(seconds.reduce((a, b) => a + b) >= 60, message);
    }
  }
});

const RESULTS = resultsOf({ walrus: [10, 20, 100], kafka: [1, 5, 9], "kafka-sync": [50, 80, 200] });

function filesOf(rows: Record<string, Results>): string[] {
  return [...publishedFiles(workloadsOf(new Map(Object.entries(rows)), "a test")).values()];
}

Deno.test("A run replaces only the workloads that it measured on all servers", () => {
  const [json] = filesOf({ replay: RESULTS, everyday: resultsOf({ walrus: [1], kafka: [1] }) });
  const [everyday, fixedRate, replay] = JSON.parse(json!);
  assert.deepEqual([everyday, fixedRate], readRecorded().slice(0, 2));
  assert.equal(replay.conditions, "Kafka 9.9, a test");
});

Deno.test("The published p99 covers all messages, and has the range of the turns", () => {
  const [, chart, page] = filesOf({ "fixed-rate": RESULTS });
  assert.match(page!, /Fixed rate +\| Walrus +\| 20 \(10–100\) .*\| 90 \(10–100\) /);
  assert.match(chart!, /width="108".*\n<path d="M152 [^"]*H260[^"]*".*\n.*>90</);
});

Deno.test("The README gives the values of all servers, and p50 beside p99", () => {
  const [, , , readme] = filesOf({ everyday: RESULTS, "fixed-rate": RESULTS });
  assert.match(readme!, /Throughput.*\| 20\/s +\| 5\/s \(4×\) +\| 80\/s \(0.25×\)/);
  assert.match(readme!, /p99.*\| 20 \/ 90 ms +\| 5 \/ 8.1 ms \(0.09×\)/);
});
