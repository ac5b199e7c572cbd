/**
 * Renders the generated sections of `docs/reference/` from the tables in the code.
 *
 * A page is Markdown with hand-written prose. A generated section starts with a comment that names
 * it and ends with `<!-- End of generated section -->`. Only the text between the two is replaced.
 * `deno task reference` runs `tests/docs/reference_pages.ts`, which supplies the inputs from higher
 * layers and writes the pages.
 *
 * @module
 */

import type { LimitReport, MetricDescription } from "../../server/metrics/mod.ts";
import { settingSections } from "./configuration.ts";
import { errorTable } from "./errors.ts";
import { routeTables } from "./http_api.ts";
import { code, sentence, table } from "./markdown.ts";
import { APIS } from "../../server/protocols/kafka/frames.ts";

/** The inputs that only a running node or the packaging code can provide. */
export interface ReferenceInputs {
  readonly metrics: readonly MetricDescription[];
  readonly limits: readonly LimitReport[];
  readonly exitStatuses: readonly (readonly [status: string, meaning: string])[];
}

const SECTION = /^(<!-- Generated: ([a-z-]+)\..*-->)$[^]*?^(<!-- End of generated section -->)$/gm;

/** Returns the Markdown of each generated section, by name. */
export function renderSections(inputs: ReferenceInputs): Record<string, string> {
  return {
    ...settingSections(),
    "http-routes": routeTables(),
    "exit-statuses": table(["Status", "Meaning"], inputs.exitStatuses),
    "errors": errorTable(),
    "kafka-apis": kafkaApiTable(),
    "limits": limitTable(inputs.limits),
    "metrics": metricTable(inputs.metrics),
  };
}

/**
 * Replaces the generated sections of a page. The result is not formatted.
 * @throws {Error} for an unknown section.
 */
export function fillSections(page: string, sections: Readonly<Record<string, string>>): string {
  return page.replace(SECTION, (_, start: string, name: string, end: string) => {
    if (sections[name] === undefined) throw new Error(`Unknown generated section "${name}".`);
    return [start, sections[name], end].join("\n\n");
  });
}

function kafkaApiTable(): string {
  const rows = Object.entries(APIS).sort(([, a], [, b]) => a.key - b.key)
    .map(([name, { key, versions }]) => [`${key}`, name, [...new Set(versions)].join(" to ")]);
  return table(["Key", "API", "Versions"], rows);
}

function limitTable(limits: readonly LimitReport[]): string {
  const rows = limits.toSorted((a, b) => a.limit < b.limit ? -1 : 1).map((limit) => [
    code(limit.limit),
    limit.max.toLocaleString("en-US"),
    `${sentence(limit.what)} ${sentence(limit.advice)}`,
  ]);
  return table(["Limit", "Maximum", "Description"], rows);
}

function metricTable(metrics: readonly MetricDescription[]): string {
  const rows = metrics.toSorted((a, b) => a.name < b.name ? -1 : 1).map((metric) => [
    code(metric.name),
    metric.type,
    metric.labels.map((label) =>
      code(label) + (metric.unstableLabels.includes(label) ? " (unstable values)" : "")
    ).join(", "),
    (metric.isUnstable ? "**Unstable.** " : "") + sentence(metric.help),
  ]);
  return table(["Metric", "Type", "Labels", "Description"], rows);
}
