/**
 * Collects the findings of a run by phase, and writes the logs and the report.
 *
 * @module
 */

import { print } from "../../../world/real/mod.ts";
import { type Finding, type Kind, verdictOf, VERDICTS } from "./verdicts.ts";

/** Maximum number of distinct findings of one source in one phase. Further ones are only counted. */
const TEXTS_MAX = 40;
const TEXT_LENGTH_MAX = 400;
/** Clients may react to a stop until this long after the node has exited. It covers the restart of a driver. */
const AFTER_STOP_MS = 120_000;
/** Sarama notices a closed idle connection at its next metadata refresh. */
const REFRESH_MS = 600_000;
/** A producer may still hold a message that it got this long before a stop. */
const BEFORE_STOP_MS = 3000;
/** Clients may react to a balancing step for this long. */
const AFTER_BALANCING_MS = 20_000;

/** Reports a finding of one source. `timeMs` selects the phase. Default: now. */
export type Reporter = (kind: Kind, text: string, timeMs?: number) => void;

interface PhaseRecord {
  readonly name: string;
  readonly startMs: number;
  /** The first finding of each shape, by source. */
  readonly sources: Map<string, Map<string, { finding: Finding; timeMs: number; count: number }>>;
}

/** Owns the timeline of a run, and all that the clients, the nodes and the checks report. */
export class Findings {
  /** The directory of the logs and the data. */
  readonly folder: string = Deno.makeTempDirSync({ prefix: "walrus-day-" });
  /** Addresses of removed nodes. They remain in the clients' bootstrap lists. */
  readonly removedAddresses: string[] = [];
  readonly #phases: PhaseRecord[] = [];
  readonly #stops: { startMs: number; endMs: number }[] = [];
  #balancedMs = -Infinity;

  beginPhase(name: string): void {
    this.#phases.push({ name, startMs: Date.now(), sources: new Map() });
    this.progress(`phase: ${name}`);
  }

  /** Runs `stop`, which stops a node that has clients. */
  async duringStop(stop: () => Promise<unknown>): Promise<void> {
    const period = { startMs: Date.now() - BEFORE_STOP_MS, endMs: Infinity };
    this.#stops.push(period);
    await stop().finally(() => period.endMs = Date.now() + AFTER_STOP_MS);
  }

  onBalancing(): void {
    this.#balancedMs = Date.now();
  }

  /** Runs a step. Its failure is a finding, and the run continues. */
  async attempt(name: string, step: () => unknown): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.log("progress", Deno.inspect(error));
      this.reporterOf(name)("failed step", `${error}`.replace(/\s+/g, " "));
    }
  }

  reporterOf(source: string): Reporter {
    return (kind, text, timeMs = Date.now()) => {
      const phase = this.#phases.findLast(({ startMs }) => startMs <= timeMs)!;
      const stop = this.#stops.findLast((each) => each.startMs <= timeMs && timeMs <= each.endMs);
      const namesRemovedNode = this.removedAddresses.some((address) => text.includes(address));
      const finding = {
        source,
        kind,
        text,
        isNearStop: stop !== undefined || namesRemovedNode,
        isAfterStop: this.#stops.some((each) => timeMs <= each.endMs + REFRESH_MS),
        isNearBalancing: timeMs <= this.#balancedMs + AFTER_BALANCING_MS,
      };
      const verdict = verdictOf(finding);
      const shapes = phase.sources.getOrInsert(source, new Map());
      const shape = `${verdict} ${kind} ${shapeOf(text)}`;
      const key = shapes.has(shape) || shapes.size < TEXTS_MAX ? shape : `${verdict} ${kind}`;
      const isNew = shapes.getOrInsert(key, { finding, timeMs, count: 0 }).count++ === 0;
      if (isNew && verdict === "Failures") this.progress(`  FAIL ${describe(finding)}`);
    };
  }

  progress(text: string): void {
    print(`${clockOf(Date.now())} ${text}`);
    this.log("progress", text);
  }

  /** Appends a line to the log file of a source. */
  log(source: string, line: string): void {
    const path = `${this.folder}/${source.replaceAll(" ", "-")}.log`;
    Deno.writeTextFileSync(path, `${clockOf(Date.now())} ${line}\n`, { append: true });
  }

  /** Returns all findings by verdict and phase. */
  report(): { text: string; isPassed: boolean } {
    const sections = VERDICTS.map((verdict) => {
      const lines = this.#phases.flatMap(({ name, sources }) => {
        const found = [...sources.values()].flatMap((shapes) => [...shapes.values()])
          .filter(({ finding }) => verdictOf(finding) === verdict)
          .map(({ count, finding, timeMs }) =>
            `    ${clockOf(timeMs)} ${count}x ${describe(finding)}`
          );
        return found.length === 0 ? [] : [`  ${name}`, ...found];
      });
      return { verdict, lines };
    });
    return {
      text: sections.map(({ lines, verdict }) => `== ${verdict}\n${lines.join("\n") || "  none"}`)
        .join("\n"),
      isPassed: sections.every(({ lines, verdict }) =>
        verdict !== "Failures" || lines.length === 0
      ),
    };
  }
}

/** Removes numbers, ids and topic names, so that similar lines count as one finding. */
function shapeOf(text: string): string {
  return text.replace(/[\w-]*\d[\w-]*|\b(events|single|table)\b/g, "#").slice(0, TEXT_LENGTH_MAX);
}

function describe({ kind, source, text }: Finding): string {
  return `${source}, ${kind}: ${text.slice(0, TEXT_LENGTH_MAX)}`;
}

function clockOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(11, 23);
}
