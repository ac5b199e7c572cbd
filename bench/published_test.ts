import assert from "node:assert/strict";
import { VALUES } from "./peers/rows/everyday.ts";
import type { Results } from "./peers/turns.ts";
import { publishedFiles, workloadsOf } from "./published.ts";

function resultsOf(all: Record<string, number[]>): Results {
  const servers = Object.entries(all).map(([name, rounds]) => {
    const samples = new Map(Object.values(VALUES).map((value) => [value, rounds]));
    return [name, { version: "9.9", samples }] as const;
  });
  return { servers: new Map(servers), skipped: new Map(), noise: new Map() };
}

Deno.test("The README's chart and the performance page show the recorded results", () => {
  for (const [file, text] of publishedFiles()) {
    assert.equal(Deno.readTextFileSync(file), text, "run `deno task chart`");
  }
});

Deno.test("A run replaces only the workloads that it measured on both servers", () => {
  const rows = new Map([
    ["tls", resultsOf({ other: [5, 5, 5], walrus: [1, 9e9, 7e7], kafka: [8e7, 2, 9e9] })],
    ["everyday", resultsOf({ walrus: [6e7] })],
  ]);
  const [, chart, page] = publishedFiles(workloadsOf(rows, "a test")).values();
  assert.match(page!, /TLS +\| Walrus \| 70,000,000 .*\n\| +\| Kafka +\| 80,000,000 /);
  assert.match(chart!, /width="84".*>70,000,000<.*\n.*width="96".*>80,000,000</);
  for (const text of [chart!, page!]) {
    assert.match(text, /Kafka 9\.9, a test/);
    assert.match(text, /12 partitions, no io_uring/);
    assert.doesNotMatch(text, /60,000,000/);
  }
});
