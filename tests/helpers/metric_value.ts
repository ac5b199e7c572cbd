/**
 * Reads one metric of an in-process node or component.
 *
 * @module
 */

import assert from "node:assert/strict";
import { MetricRegistry, type Metrics } from "../../server/metrics/mod.ts";

/**
 * Returns the sum of the metric's samples that have these labels. Fails if the metric doesn't
 * exist.
 */
export async function metricValue(
  broker: { metrics: MetricRegistry["collect"] },
  name: string,
  labels: Readonly<Record<string, string>> = {},
): Promise<number> {
  const table = (await broker.metrics()).find(({ metrics }) => name in metrics);
  assert.ok(table, `there is no metric ${name}`);
  return table.rows
    .filter((row) =>
      Object.entries(labels).every(([key, value]) => Reflect.get(row, key) === value)
    )
    .reduce((sum, row) => sum + Number(table.metrics[name]!.read(row)), 0);
}

/** Like {@link metricValue}, but for a component without a node. */
export function partValue(part: { metrics: Metrics }, name: string): Promise<number> {
  const registry = new MetricRegistry();
  registry.register(part);
  return metricValue({ metrics: () => registry.collect() }, name);
}

/** Returns the usage of one of a component's limits, in the limit's unit. */
export async function limitUsage(part: { metrics: Metrics }, name: string): Promise<number> {
  const limit = part.metrics.filter((entry) => "limit" in entry).find(({ limit }) =>
    limit === name
  );
  assert.ok(limit, `there is no limit ${name}`);
  return (await limit.use()).used;
}
