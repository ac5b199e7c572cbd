/**
 * Finds the `PUT`s in what a client has sent, if that is all it has sent.
 *
 * @module
 */

import { getU32 } from "../../../world/mod.ts";
import {
  FRAME_HEADER_BYTES,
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
  readonly #maxFrameBytes: number;
  readonly #topics: TopicNames;
  readonly #request = new Request();

  /** @param options.maxFrameBytes A longer request isn't parsed here. */
  constructor(options: { maxFrameBytes: number; topics: TopicNames }) {
    this.#maxFrameBytes = options.maxFrameBytes;
    this.#topics = options.topics;
  }

  /** Returns views of their values. `null`: `bytes[0, end)` has anything else than whole `PUT`s to one topic. */
  parse(bytes: Uint8Array, end: number): Uint8Array[] | null {
    const request = this.#request;
    const values: Uint8Array[] = [];
    for (let at = 0; at < end;) {
      const start = at + FRAME_HEADER_BYTES;
      if (start > end || values.length === PUTS_MAX) return null;
      const length = getU32(bytes, at);
      at = start + length;
      if (at > end || length > this.#maxFrameBytes) return null;
      if (parseRequest(bytes, start, at, request) !== "PUT") return null;
      const topic = this.#topics.intern(bytes, request.topicStart, request.topicEnd);
      if (values.length > 0 && topic !== this.topic) return null;
      this.topic = topic;
      values.push(bytes.subarray(request.payloadStart, request.payloadEnd));
    }
    return values.length > 0 ? values : null;
  }
}
