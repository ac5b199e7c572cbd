/**
 * The planted bugs that the ordinary day must detect. `planted.ts` runs them.
 *
 * @module
 */

import type { Edit } from "../../helpers/source_copy.ts";
import { breakageIn } from "../../sim/planted/breakage.ts";
import type { Finding, Kind } from "./timeline.ts";
import type { ShortPhase } from "./walrus_day.ts";

/** A change of the program, and the failure that it must cause. */
export interface DayBug {
  readonly edits: readonly Edit[];
  readonly phase: ShortPhase;
  readonly kind: Kind;
  readonly text: RegExp;
}

/** All bugs, by name. */
export const DAY_BUGS: Readonly<Record<string, DayBug>> = {
  // As in 0.2.0: Kafka clients see a new leader at each rollover, and the old one still answers
  // their fetches.
  repeatsAtRollovers: {
    edits: [{
      file: "server/replication/leader/open_segment.ts",
      from: '=== "kafka") return "return";',
      to: '=== "kafka") return "rotate";',
    }, {
      file: "server/cluster/placement/placement.ts",
      from:
        'if (leadership === "rotate" && isSingle) advertised.push(openSegmentOf(partition).leader);',
      to: "",
    }, {
      file: "server/protocols/kafka/apis/redirect_rules.ts",
      from: '? "serve" : "withhold";',
      to: '? "serve" : "serve";',
    }],
    phase: "steady",
    kind: "redelivery",
    text: /-(single|table): /,
  },
  stopWithoutHandover: {
    edits: [
      { file: "server/node/shutdown.ts", from: "await this.#handOver();", to: "" },
      { file: "server/node/shutdown.ts", from: "await this.#drainPeers(deadlineMs);", to: "{}" },
    ],
    phase: "rolling restart",
    kind: "node warning",
    text: /^connection to peer lost .* closed by peer/,
  },
  // About 4 MiB per minute.
  slowLeak: {
    edits: [{
      file: "server/node/shutdown.ts",
      from: "this.#deps = deps;",
      to: `this.#deps = deps;
        const leaked: number[][] = [];
        Deno.unrefTimer(setInterval(() => leaked.push(Array(8800).fill(0.5)), 1000));`,
    }],
    phase: "steady",
    kind: "growth",
    text: /^heapMiB/,
  },
};

/**
 * Returns the failures that detect a bug. None counts if a step failed, a node exited or the
 * program broke.
 */
export function detectionsOf(bug: DayBug, failures: readonly Finding[]): Finding[] {
  const isBroken = failures.some(({ kind, source, text }) =>
    kind === "failed step" ||
    (source.startsWith("primary") && (kind === "exit" || breakageIn(text) !== null))
  );
  return isBroken
    ? []
    : failures.filter(({ kind, text }) => kind === bug.kind && bug.text.test(text));
}
