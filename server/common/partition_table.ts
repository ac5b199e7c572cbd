/**
 * Something for each of thousands of partitions, found by topic and number. A map by the partitions' names would need three
 * objects for each look, and none of them would be in a cache.
 *
 * @module
 */

/** Names a partition without a string of its own. */
export interface PartitionKey {
  readonly topic: string;
  /** Its number in the topic. */
  readonly index: number;
}

/** ⚠ A topic takes 8 bytes for each number up to its highest one: add only partitions that exist. */
export class PartitionTable<Value> {
  readonly #topics: Map<string, (Value | undefined)[]> = new Map();
  /** Mostly the next look is for the same topic. */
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
    while (values.length < index) values.push(undefined); // with holes V8 would make a hash table of it
    values[index] = value;
  }
}
