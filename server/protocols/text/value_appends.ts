/**
 * Batches the values of a connection's consecutive `PUT`s into appends.
 *
 * @module
 */

import type { ResponseWriter } from "../../../wire/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { type Flow, type PutWaiter, RejectedValuesError } from "../../controller/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";

/** Maximum total size of a batch, in bytes. It must fit into one RPC. */
const BYTES_MAX = 4 * 1024 * 1024;
/** Maximum number of values in a batch. Handling them blocks the event loop for about 5 ms. */
const VALUES_MAX = 16 * 1024;

/** Consecutive values for one partition. */
interface Run {
  readonly partition: string;
  readonly values: Uint8Array[];
}

/** The outcome of one partition's values. */
interface Outcome {
  /** The error of the values that break a rule of the topic. */
  rejected: RejectedValuesError | null;
  /** The error of the other values. */
  failure: { error: unknown } | null;
}

/** Dependencies of {@link ValueAppends}. */
export interface ValueAppendsDeps {
  readonly connection: Pick<ClientConnection, "flow" | "meter">;
  readonly writer: ResponseWriter;
  /** See {@link ValueAppends.start}. */
  readonly onDone: () => void;
}

/** Owns a batch of `PUT`s until their responses are written. */
export class ValueAppends implements PutWaiter {
  readonly #deps: ValueAppendsDeps;
  #runs: Run[] = [];
  #count = 0;
  #bytes = 0;

  constructor(deps: ValueAppendsDeps) {
    this.#deps = deps;
  }

  get flow(): Flow {
    return this.#deps.connection.flow;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Whether a value of this size must wait for the next batch. */
  isFullFor(bytes: number): boolean {
    return this.#count === VALUES_MAX || (this.#count > 0 && this.#bytes + bytes > BYTES_MAX);
  }

  /** Adds the value of a `PUT`. The caller must not modify it until its response is written. */
  add(partition: string, value: Uint8Array): void {
    const last = this.#count === 0 ? null : this.#runs[this.#runs.length - 1]!;
    if (last?.partition === partition) last.values.push(value);
    else this.#runs.push({ partition, values: [value] });
    this.#count++;
    this.#bytes += value.length + 4;
  }

  /**
   * Appends all values, and writes one response per request. Then it resolves, or calls `onDone` if
   * it has returned no promise.
   */
  start(broker: Pick<Broker, "maybePut" | "put">): Promise<void> | undefined {
    const runs = this.#runs;
    this.#runs = [];
    for (const { partition, values } of runs) {
      this.#deps.connection.meter.onValues(partition, values);
    }
    const { partition, values } = runs[0]!;
    if (runs.length === 1 && broker.maybePut(partition, values, this)) return undefined;
    return this.#appendEach(broker, runs);
  }

  resolve(): void {
    for (; this.#count > 0; this.#count--) this.#deps.writer.ok();
    this.#bytes = 0;
    this.#deps.onDone();
  }

  reject(error: unknown): void {
    const text = this.#deps.connection.meter.onError(errorText(error));
    for (; this.#count > 0; this.#count--) this.#deps.writer.error(text);
    this.resolve();
  }

  /** A partition's values are a single append, because separate appends could be reordered. */
  async #appendEach(broker: Pick<Broker, "put">, runs: readonly Run[]): Promise<void> {
    const { connection: { flow, meter }, writer } = this.#deps;
    const outcomes = new Map<string, Outcome>();
    const groups = Map.groupBy(runs, ({ partition }) => partition);
    await Promise.all(Array.from(groups, ([partition, own]) => {
      const values = own.flatMap((run) => run.values);
      const outcome: Outcome = { rejected: null, failure: null };
      outcomes.set(partition, outcome);
      return broker.put(partition, values, { flow }).catch((error) => {
        if (!(error instanceof RejectedValuesError)) throw error;
        // An oversized value must not fail the requests beside it.
        outcome.rejected = error;
        const others = values.filter((value) => error.errorOf(value) === null);
        return others.length === 0 ? null : broker.put(partition, others, { flow });
      }).catch((error) => outcome.failure = { error });
    }));
    for (const { failure, rejected } of outcomes.values()) {
      if (failure || rejected) meter.onError(errorText(failure?.error ?? rejected!.cause));
    }
    for (const { partition, values } of runs) {
      const { failure, rejected } = outcomes.get(partition)!;
      for (const value of values) {
        const violation = rejected?.errorOf(value);
        if (violation) writer.error(errorText(violation));
        else if (failure === null) writer.ok();
        else writer.error(errorText(failure.error));
      }
    }
    this.#count = 0;
    this.#bytes = 0;
  }
}
