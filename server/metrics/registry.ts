/**
 * The registry of a node's metrics and limits.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import {
  defineRowMetrics,
  gauge,
  type Limit,
  type LimitUse,
  type Metric,
  type MetricGroup,
  type Metrics,
} from "./definitions.ts";

/** A group of metrics with the rows of one scrape. */
export type MetricTable = Omit<MetricGroup, "rows"> & { readonly rows: readonly object[] };

/** A limit with its current usage. */
export type LimitReport = Omit<Limit, "use"> & LimitUse;

/** The entry of a metric in the generated reference. */
export interface MetricDescription extends Pick<Metric<never>, "help" | "type"> {
  readonly name: string;
  readonly labels: readonly string[];
  readonly isUnstable: boolean;
  readonly unstableLabels: readonly string[];
}

/**
 * Owns the metric and limit declarations of all components. The node creates it, and the broker
 * reads it.
 */
export class MetricRegistry {
  readonly #limits: Limit[] = [];
  readonly #groups: MetricGroup[] = [
    defineRowMetrics(
      { rows: () => this.limits(), labels: ["limit"], unstableLabels: ["limit"] },
      {
        walrus_limit_usage_ratio: gauge(
          "Usage of a limit, where 1 means that it is reached. Above 0.5, `walrus cli check` prints the usage and the maximum.",
          ({ max, used }) => max > 0 ? used / max : 1,
        ),
      },
    ),
  ];

  /**
   * Registers the metrics and limits of components. Skips `undefined`, which stands for a disabled
   * component.
   */
  register(...components: readonly ({ readonly metrics: Metrics } | undefined)[]): void {
    for (const entry of components.flatMap((each) => each?.metrics ?? [])) {
      if ("limit" in entry) this.#limits.push(entry);
      else this.#groups.push(entry);
    }
    const names = this.#groups.flatMap(({ metrics }) => Object.keys(metrics));
    assert(new Set(names).size === names.length, "each metric is declared once");
  }

  /** Describes all metrics, sorted by name, including those without samples. */
  describe(): MetricDescription[] {
    return this.#groups.flatMap(({ labels = [], metrics, unstableLabels = [] }) =>
      Object.entries(metrics).map(([name, { help, isUnstable = false, type }]) => ({
        name,
        type,
        labels,
        help,
        isUnstable,
        unstableLabels,
      }))
    ).sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Reads the rows of all groups. */
  collect(): Promise<readonly MetricTable[]> {
    return Promise.all(this.#groups.map(async (group) => ({ ...group, rows: await group.rows() })));
  }

  /** Reads the usage of all limits. */
  limits(): Promise<readonly LimitReport[]> {
    return Promise.all(
      this.#limits.map(async ({ use, ...limit }) => ({ ...limit, ...await use() })),
    );
  }
}
