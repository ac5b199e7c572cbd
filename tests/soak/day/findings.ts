/**
 * Writes the timeline and the logs of a run.
 *
 * @module
 */

import { appendFileSync } from "node:fs";
import { print } from "../../../world/real/mod.ts";
import { clockOf, type DayEvent, type Disruption, type Kind } from "./timeline.ts";

/** Reports a finding of one source. The default time is now. */
export type Reporter = (kind: Kind, text: string, timeMs?: number) => void;

/**
 * Records all that the clients, the nodes and the checks report. `verdicts.ts` judges it after the
 * run.
 */
export class Findings {
  /** The directory of the timeline, the logs and the data. */
  readonly folder: string = Deno.makeTempDirSync({ prefix: "walrus-day-" });

  record(event: DayEvent): void {
    appendFileSync(`${this.folder}/timeline.jsonl`, `${JSON.stringify(event)}\n`);
  }

  beginPhase(name: string): void {
    this.record({ type: "phase", timeMs: Date.now(), name });
    this.progress(`phase: ${name}`);
  }

  /** Runs `work`, which stops a node that has clients, or moves leaders. */
  async during(
    disruption: Pick<Disruption, "cause" | "removedAddress">,
    work: () => Promise<unknown>,
  ): Promise<void> {
    const timeMs = Date.now();
    await work().finally(() =>
      this.record({ type: "disruption", timeMs, endMs: Date.now(), ...disruption })
    );
  }

  /** Runs a step. Its failure is a finding, and the run continues. */
  async attempt(name: string, step: () => unknown): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.progress(`  FAIL ${name}: ${Deno.inspect(error)}`);
      this.reporterOf(name)("failed step", `${error}`.replace(/\s+/g, " "));
    }
  }

  reporterOf(source: string): Reporter {
    return (kind, text, timeMs = Date.now()) =>
      this.record({ type: "finding", timeMs, source, kind, text });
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
}
