/**
 * Appends the values of consecutive `PUT`s of one connection.
 *
 * @module
 */

import type { ResponseWriter } from "../../../client/wire/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { errorText } from "./error_text.ts";

/** Bound for what is appended together, bytes. It must fit into one message to another node. */
const BYTES_MAX = 4 * 1024 * 1024;

/** The values for one partition. ⛔ They are one append: several could change their order. */
interface PartitionValues {
  readonly values: Uint8Array[];
  failure: { error: unknown } | null;
}

/** Owns the requests of one read until they have their responses. Calls of {@link finish} don't overlap. */
export class ValueAppends {
  #partitions: Map<string, PartitionValues> = new Map();
  /** For each request, the values that its value is one of. */
  #requests: PartitionValues[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#requests.length === 0;
  }

  /** Whether `finish` must be called before a request with so many bytes is added. */
  isFullFor(bytes: number): boolean {
    return this.#bytes > 0 && this.#bytes + bytes > BYTES_MAX;
  }

  /** Adds the value of a `PUT`. It must not change until `finish` has resolved. */
  add(partition: string, value: Uint8Array): void {
    let target = this.#partitions.get(partition);
    if (target === undefined) {
      this.#partitions.set(partition, target = { values: [], failure: null });
    }
    this.#requests.push(target);
    target.values.push(value);
    this.#bytes += value.length + 4;
  }

  /** Appends all values, and writes one response per request. */
  async finish(broker: Pick<Broker, "put">, writer: ResponseWriter): Promise<void> {
    const partitions = this.#partitions, requests = this.#requests;
    this.#partitions = new Map();
    this.#requests = [];
    this.#bytes = 0;
    await Promise.all(Array.from(
      partitions,
      ([partition, target]) =>
        broker.put(partition, target.values).catch((error) => target.failure = { error }),
    ));
    for (const { failure } of requests) {
      if (failure === null) writer.ok();
      else writer.error(errorText(failure.error));
    }
  }
}
