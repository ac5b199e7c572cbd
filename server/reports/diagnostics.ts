/**
 * A node's part of a bug report. It uses only local state, so it also works without a quorum.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import type { DescribedSetting } from "../common/mod.ts";
import { formatMetrics, type MetricRegistry, PROMETHEUS_FORMAT } from "../metrics/mod.ts";
import { defineService, rpc } from "../rpc/mod.ts";

/** Maximum number of samples of one metric. Some metrics have one for each partition. */
const SAMPLES_MAX = 100;

/** What only the process knows about itself. ⛔ It must contain no password, token or key. */
export interface ProcessReport {
  /** The runtime, the host, and the startup options. */
  process: Record<string, unknown>;
  /** The latest log lines since the process started, oldest first. */
  log: string[];
}

/** A node's settings, metrics and log. */
export interface Diagnostics extends ProcessReport {
  settings: Record<string, string>;
  /** Samples in Prometheus text format. */
  metrics: string[];
}

/** Fetches the diagnostics of another node. */
export const DIAGNOSTICS_RPC = defineService("diagnostics", { report: rpc<void, Diagnostics>() });

/** Dependencies of {@link diagnosticsOf}. */
export interface DiagnosticsDeps {
  settings: { describeLocally(): readonly DescribedSetting[] };
  registry: Pick<MetricRegistry, "collect">;
  clock: Pick<Clock, "scheduler">;
  describeProcess?: (() => ProcessReport) | undefined;
}

/** Returns this node's diagnostics. */
export async function diagnosticsOf(deps: DiagnosticsDeps): Promise<Diagnostics> {
  const { clock: { scheduler }, describeProcess, registry, settings } = deps;
  const tables = (await registry.collect())
    .map((table) => ({ ...table, rows: table.rows.slice(0, SAMPLES_MAX) }));
  const text = await formatMetrics(tables, { format: PROMETHEUS_FORMAT, scheduler });
  return {
    ...describeProcess?.() ?? { process: {}, log: [] },
    settings: Object.fromEntries(
      settings.describeLocally().map(({ setting, synonyms }) => [setting.name, synonyms[0]!.value]),
    ),
    metrics: text.split("\n").filter((line) => /^\w/.test(line)),
  };
}
