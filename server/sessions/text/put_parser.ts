/**
 * Finds the `PUT`s in what a client has sent, if that is all it has sent.
 *
 * @module
 */

import { asU32 } from "../../../world/mod.ts";
import {
  FRAME_HEADER_BYTES,
  lengthAt,
  parseRequest,
  Request,
  type TopicNames,
} from "../../../client/wire/mod.ts";

/** More `PUT`s at once go the usual way. */
export const PUTS_MAX = 1024;

/** One for all sessions of a node: what it has found is used at once. */
export class PutParser {
  /** The topic or partition that all of them name. */
  topic = "";
  /** How many there are. The payload of each is `bytes[starts[i], ends[i])`. */
  count = 0;
  readonly starts: Uint32Array = new Uint32Array(PUTS_MAX);
  readonly ends: Uint32Array = new Uint32Array(PUTS_MAX);
  readonly #maxFrameBytes: number;
  readonly #topics: TopicNames;
  readonly #request = new Request();

  /** @param options.maxFrameBytes A longer request isn't parsed here. */
  constructor(options: { maxFrameBytes: number; topics: TopicNames }) {
    this.#maxFrameBytes = options.maxFrameBytes;
    this.#topics = options.topics;
  }

  /** Returns false if `bytes[0, end)` has anything else than whole `PUT`s to one topic. */
  parse(bytes: Uint8Array, end: number): boolean {
    const request = this.#request;
    this.count = 0;
    for (let at = 0; at < end; this.count++) {
      const start = at + FRAME_HEADER_BYTES;
      if (start > end || this.count === PUTS_MAX) return false;
      const length = lengthAt(bytes, at);
      at = start + length;
      if (at > end || length > this.#maxFrameBytes) return false;
      if (parseRequest(bytes, start, at, request) !== "PUT") return false;
      const topic = this.#topics.intern(bytes, request.topicStart, request.topicEnd);
      if (this.count > 0 && topic !== this.topic) return false;
      this.topic = topic;
      this.starts[this.count] = asU32(request.payloadStart);
      this.ends[this.count] = asU32(request.payloadEnd);
    }
    return this.count > 0;
  }
}
