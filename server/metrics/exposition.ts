/**
 * Formats a scrape in the Prometheus text format or as JSON. A node with 10,000 partitions has
 * 80,000 samples, so formatting yields to the scheduler. Metrics without samples are omitted.
 *
 * @module
 */

import type { LatencyHistogram } from "../../storage/mod.ts";
import type { Scheduler } from "../../world/mod.ts";
import type { Metric } from "./definitions.ts";
import type { MetricTable } from "./registry.ts";

/**
 * The formatted samples that have the same name. A histogram has three such names, and other
 * metrics have one.
 */
interface Series {
  readonly name: string;
  readonly hasLabels: boolean;
  readonly samples: readonly string[];
}

/** An output format. `labels` are pairs of a name and a JSON-encoded value. */
export interface MetricFormat {
  readonly contentType: string;
  sample(name: string, labels: readonly (readonly [string, string])[], value: number): string;
  metric(name: string, metric: Metric<object>, series: readonly Series[]): string;
  document(metrics: readonly string[]): string;
}

/**
 * Prometheus' text format. Its label values have only three of JSON's escapes: for quotes,
 * backslashes and line feeds. All other characters stand for themselves.
 */
export const PROMETHEUS_FORMAT: MetricFormat = {
  contentType: "text/plain; version=0.0.4; charset=utf-8",
  sample(name, labels, value) {
    if (labels.length === 0) return `${name} ${value}\n`;
    const pairs = labels.map((pair) => pair.join("=")).join();
    return `${name}{${pairs.replace(/\\(u.{4}|.)/g, prometheusEscapeOf)}} ${value}\n`;
  },
  metric: (name, { help, type }, series) =>
    `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n` +
    series.map(({ samples }) => samples.join("")).join(""),
  document: (metrics) => metrics.join(""),
};

function prometheusEscapeOf(jsonEscape: string): string {
  return /^.["\\n]/.test(jsonEscape) ? jsonEscape : JSON.parse(`"${jsonEscape}"`);
}

/**
 * An object keyed by metric name. A value is a number, or a list if there are labels:
 * `[{"peer":"2","value":1}]`.
 */
export const JSON_FORMAT: MetricFormat = {
  contentType: "application/json",
  sample: (_name, labels, value) =>
    labels.length === 0
      ? `${value}`
      : `{${labels.map(([label, text]) => `"${label}":${text}`)},"value":${value}}`,
  metric: (_name, _metric, series) =>
    series.map(({ hasLabels, name, samples }) =>
      `"${name}":${hasLabels ? `[${samples}]` : samples}`
    ).join(),
  document: (metrics) => `{${metrics}}`,
};

/** Formats the tables, yielding to the event loop as needed. */
export async function formatMetrics(
  tables: readonly MetricTable[],
  { format, scheduler }: { format: MetricFormat; scheduler: Pick<Scheduler, "isTimeUp" | "next"> },
): Promise<string> {
  const texts: string[] = [];
  for (const { labels = [], metrics, rows } of tables) {
    for (const [name, metric] of Object.entries(metrics)) {
      if (metric.histogram !== undefined) {
        texts.push(
          format.metric(name, metric, histogramSeries(metric.histogram(), { format, name })),
        );
        continue;
      }
      const samples: string[] = [];
      for (const row of rows) {
        const value = Number(metric.read(row) ?? NaN);
        const pairs = labels.map((key) =>
          [key, JSON.stringify(`${Reflect.get(row, key)}`)] as const
        );
        if (Number.isFinite(value)) samples.push(format.sample(name, pairs, value));
        if (scheduler.isTimeUp) await scheduler.next("request");
      }
      if (samples.length === 0) continue;
      texts.push(format.metric(name, metric, [{ name, hasLabels: labels.length > 0, samples }]));
    }
  }
  return format.document(texts);
}

function histogramSeries(
  { buckets, count, sumMs }: LatencyHistogram,
  { format, name }: { format: MetricFormat; name: string },
): Series[] {
  const samples = buckets.map(({ count, latencyMsMax }) => {
    const bound = latencyMsMax === Infinity ? "+Inf" : latencyMsMax / 1000;
    return format.sample(`${name}_bucket`, [["le", `"${bound}"`]], count);
  });
  const total = (name: string, value: number) => ({
    name,
    hasLabels: false,
    samples: [format.sample(name, [], value)],
  });
  return [
    { name: `${name}_bucket`, hasLabels: true, samples },
    total(`${name}_sum`, sumMs / 1000),
    total(`${name}_count`, count),
  ];
}
