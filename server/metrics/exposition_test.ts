import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import type { Scheduler } from "../../world/mod.ts";
import { counter, defineLatency, defineMetrics, defineRowMetrics, gauge } from "./definitions.ts";
import { formatMetrics, JSON_FORMAT, PROMETHEUS_FORMAT } from "./exposition.ts";
import { MetricRegistry } from "./registry.ts";

function registryOf(topics: readonly string[]): MetricRegistry {
  const registry = new MetricRegistry();
  registry.register(undefined, {
    metrics: [
      defineMetrics({ a_total: counter("A.", () => 7), absent: gauge("B.", () => null) }),
      defineRowMetrics(
        { rows: () => topics.map((topic) => ({ topic })), labels: ["topic"] },
        { up: gauge("C.", () => true) },
      ),
      defineLatency("d_seconds", {
        help: "D.",
        histogram: () => ({
          buckets: [{ latencyMsMax: 2.5, count: 1 }, { latencyMsMax: Infinity, count: 2 }],
          count: 2,
          sumMs: 30,
        }),
      }),
    ],
  });
  return registry;
}

Deno.test("formatMetrics() writes each metric that has samples, as text and as JSON", async () => {
  const tables = await registryOf(['a\\b"c']).collect();
  const { scheduler } = new SimClock();
  assert.deepEqual(
    (await formatMetrics(tables, { format: PROMETHEUS_FORMAT, scheduler })).split("\n"),
    [
      "# HELP a_total A.",
      "# TYPE a_total counter",
      "a_total 7",
      "# HELP up C.",
      "# TYPE up gauge",
      'up{topic="a\\\\b\\"c"} 1',
      "# HELP d_seconds D.",
      "# TYPE d_seconds histogram",
      'd_seconds_bucket{le="0.0025"} 1',
      'd_seconds_bucket{le="+Inf"} 2',
      "d_seconds_sum 0.03",
      "d_seconds_count 2",
      "",
    ],
  );
  assert.deepEqual(JSON.parse(await formatMetrics(tables, { format: JSON_FORMAT, scheduler })), {
    a_total: 7,
    up: [{ topic: 'a\\b"c', value: 1 }],
    d_seconds_bucket: [{ le: "0.0025", value: 1 }, { le: "+Inf", value: 2 }],
    d_seconds_sum: 0.03,
    d_seconds_count: 2,
  });
});

Deno.test("formatMetrics() yields between samples when its time slice is used up", async () => {
  let yields = 0;
  const scheduler: Pick<Scheduler, "isTimeUp" | "next"> = {
    isTimeUp: true,
    next: () => {
      yields++;
      return Promise.resolve();
    },
  };
  const tables = await registryOf(Array.from({ length: 100 }, (_, i) => `t${i}`)).collect();
  await formatMetrics(tables, { format: PROMETHEUS_FORMAT, scheduler });
  assert.ok(yields >= 100, `${yields}`);
});

Deno.test("MetricRegistry describes metrics without samples, and rejects a duplicate name", () => {
  const registry = registryOf([]);
  assert.deepEqual(
    registry.describe().find(({ name }) => name === "up"),
    {
      name: "up",
      type: "gauge",
      labels: ["topic"],
      help: "C.",
      isUnstable: false,
      unstableLabels: [],
    },
  );
  const again = defineMetrics({ up: gauge("E.", () => 1) });
  assert.throws(() => registry.register({ metrics: [again] }), /declared once/);
});

Deno.test("formatMetrics() escapes only what Prometheus' text format allows", async () => {
  const tables = await registryOf(["a\tb\n\x1b\\t"]).collect();
  const { scheduler } = new SimClock();
  const text = await formatMetrics(tables, { format: PROMETHEUS_FORMAT, scheduler });
  assert.ok(text.includes('up{topic="a\tb\\n\x1b\\\\t"} 1'), text);
});
