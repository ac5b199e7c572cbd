/**
 * A reader for inter-node messages that list thousands of partitions.
 *
 * @module
 */

import type { TopicNames } from "../../client/wire/mod.ts";
import { ByteReader, MalformedError } from "../../world/mod.ts";

/** Upper bound for the length of a topic name. */
const NAME_BYTES_MAX = 512;

/** Interns topic names, so that reading one allocates neither a string nor a view. */
export class NameReader extends ByteReader {
  readonly #names: TopicNames;

  constructor(bytes: Uint8Array, names: TopicNames) {
    super(bytes);
    this.#names = names;
  }

  /** Reads an ASCII name. */
  name(): string {
    const length = this.u32();
    if (length > NAME_BYTES_MAX) throw new MalformedError(`Invalid name length ${length}.`);
    const start = this.take(length);
    return this.#names.intern(this.source, start, start + length);
  }
}
