/**
 * A table of per-partition values, indexed by topic and partition number. With thousands of partitions, a map keyed by
 * partition name would touch three objects per lookup, each of them a CPU cache miss.
 *
 * @module
 */

/** Identifies a partition without allocating a string for its name. */
export interface PartitionKey {
  readonly topic: string;
  /** The partition number. */
  readonly index: number;
}

/** ⚠ A topic uses 8 bytes per partition number up to its highest one, so add only partitions that exist. */
export class PartitionTable<Value> {
  readonly #topics: Map<string, (Value | undefined)[]> = new Map();
  /** The topic of the last lookup. The next lookup is usually for the same topic. */
  #lastTopic: string | null = null;
  #last: (Value | undefined)[] | undefined;

  get(topic: string, index: number): Value | undefined {
    if (topic !== this.#lastTopic) this.#last = this.#topics.get(this.#lastTopic = topic);
    const values = this.#last;
    return values !== undefined && index < values.length ? values[index] : undefined;
  }

  set({ index, topic }: PartitionKey, value: Value): void {
    const values = this.#topics.get(topic) ?? [undefined];
    this.#topics.set(topic, values);
    this.#lastTopic = null;
    while (values.length < index) values.push(undefined); // V8 turns a sparse array into a hash table
    values[index] = value;
  }
}
