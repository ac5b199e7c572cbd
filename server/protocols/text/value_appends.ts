/**
 * Batches the values of a connection's consecutive `PUT`s into appends.
 *
 * @module
 */

import type { ResponseWriter } from "../../../wire/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { RejectedValuesError } from "../../partitions/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";

/** Maximum total size of a batch, in bytes. It must fit into one RPC. */
const BYTES_MAX = 4 * 1024 * 1024;

/**
 * The values for one partition. They must be a single append, because separate appends could be
 * reordered.
 */
interface PartitionValues {
  readonly values: Uint8Array[];
  /** The error of the values that break a rule of the topic. */
  rejected: RejectedValuesError | null;
  /** The error of the other values. */
  failure: { error: unknown } | null;
  /** Number of values whose response is written. */
  answered: number;
}

/**
 * Owns the `PUT`s of one read until their responses are written. Calls to {@link finish} must not
 * overlap.
 */
export class ValueAppends {
  #partitions: Map<string, PartitionValues> = new Map();
  /** The append that each request belongs to, in request order. */
  #requests: PartitionValues[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#requests.length === 0;
  }

  /** Whether {@link finish} must be called before adding a value of this size. */
  isFullFor(bytes: number): boolean {
    return this.#bytes > 0 && this.#bytes + bytes > BYTES_MAX;
  }

  /** Adds the value of a `PUT`. The caller must not modify it until {@link finish} resolves. */
  add(partition: string, value: Uint8Array): void {
    let target = this.#partitions.get(partition);
    if (target === undefined) {
      target = { values: [], rejected: null, failure: null, answered: 0 };
      this.#partitions.set(
        partition,
        target,
      );
    }
    this.#requests.push(target);
    target.values.push(value);
    this.#bytes += value.length + 4;
  }

  /** Appends all values and writes one response per request. */
  async finish(
    broker: Pick<Broker, "put">,
    writer: ResponseWriter,
    { flow, meter }: Pick<ClientConnection, "flow" | "meter">,
  ): Promise<void> {
    const partitions = this.#partitions;
    const requests = this.#requests;
    this.#partitions = new Map();
    this.#requests = [];
    this.#bytes = 0;
    for (const [partition, { values }] of partitions) meter.onValues(partition, values);
    await Promise.all(Array.from(
      partitions,
      ([partition, target]) =>
        broker.put(partition, target.values, { flow }).catch((error) => {
          if (!(error instanceof RejectedValuesError)) throw error;
          // An oversized value must not fail the requests beside it.
          target.rejected = error;
          const others = target.values.filter((value) => error.errorOf(value) === null);
          return others.length === 0 ? null : broker.put(partition, others, { flow });
        }).catch((error) => target.failure = { error }),
    ));
    for (const { failure, rejected } of partitions.values()) {
      if (failure || rejected) meter.onError(errorText(failure?.error ?? rejected!.cause));
    }
    for (const target of requests) {
      const { failure, rejected, values } = target;
      const value = values[target.answered++]!;
      const violation = rejected?.errorOf(value);
      if (violation) writer.error(errorText(violation));
      else if (failure === null) writer.ok();
      else writer.error(errorText(failure.error));
    }
  }
}
