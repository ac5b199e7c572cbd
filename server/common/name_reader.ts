/**
 * Reads lists that nodes send each other for thousands of partitions.
 *
 * @module
 */

import type { TopicNames } from "../../client/wire/mod.ts";
import { ByteReader, MalformedError } from "../../world/mod.ts";

/** More than any topic's name has. */
const NAME_BYTES_MAX = 512;

/** Makes no new string for a topic's name, and no view for bytes. */
export class NameReader extends ByteReader {
  readonly #names: TopicNames;

  constructor(bytes: Uint8Array, names: TopicNames) {
    super(bytes);
    this.#names = names;
  }

  /** A string, which is ASCII. */
  name(): string {
    const length = this.u32();
    if (length > NAME_BYTES_MAX) throw new MalformedError(`No name has ${length} bytes.`);
    const start = this.take(length);
    return this.#names.intern(this.source, start, start + length);
  }
}
