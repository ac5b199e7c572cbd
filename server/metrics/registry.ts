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

/** A limit with its present use. */
export type LimitReport = Omit<Limit, "use"> & LimitUse;

/** A metric in the reference. */
export interface MetricDescription extends Pick<Metric<never>, "help" | "type"> {
  readonly name: string;
  readonly labels: readonly string[];
}

/** Owns the declarations of all parts of a node. The node creates it, and the broker reads it. */
export class MetricRegistry {
  readonly #limits: Limit[] = [];
  readonly #groups: MetricGroup[] = [
    defineRowMetrics({ rows: () => this.limits(), labels: ["limit"] }, {
      walrus_limit_used: gauge("Use of a limit, in the limit's own unit.", ({ used }) => used),
      walrus_limit_max: gauge("Size of a limit, in its own unit.", ({ max }) => max),
    }),
  ];

  /** Adds the metrics and limits of parts. `undefined` stands for a part that this node doesn't have. */
  register(...parts: readonly ({ readonly metrics: Metrics } | undefined)[]): void {
    for (const entry of parts.flatMap((part) => part?.metrics ?? [])) {
      if ("limit" in entry) this.#limits.push(entry);
      else this.#groups.push(entry);
    }
    const names = this.#groups.flatMap(({ metrics }) => Object.keys(metrics));
    assert(new Set(names).size === names.length, "each metric is declared once");
  }

  /** Describes all metrics, sorted by name. It includes those that have no sample now. */
  describe(): MetricDescription[] {
    return this.#groups.flatMap(({ labels = [], metrics }) =>
      Object.entries(metrics).map(([name, { help, type }]) => ({ name, type, labels, help }))
    ).sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Reads the rows of all groups. */
  collect(): Promise<readonly MetricTable[]> {
    return Promise.all(this.#groups.map(async (group) => ({ ...group, rows: await group.rows() })));
  }

  /** Reads the use of all limits. */
  limits(): Promise<readonly LimitReport[]> {
    return Promise.all(
      this.#limits.map(async ({ use, ...limit }) => ({ ...limit, ...await use() })),
    );
  }
}
