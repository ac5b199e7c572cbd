/**
 * Parses reads that contain only `PUT` requests, for the fast path.
 *
 * @module
 */

import { getU32 } from "../../../world/mod.ts";
import { FRAME_HEADER_BYTES, parseRequest, Request, type TopicNames } from "../../../wire/mod.ts";

/** Maximum number of `PUT`s per read on the fast path. */
export const PUTS_MAX = 1024;

/** Shared by all sessions of a node, so the caller must use a result before it yields. */
export class PutParser {
  /** The topic or partition of the `PUT`s that were parsed last. */
  topic = "";
  readonly #maxFrameBytes: number;
  readonly #topics: TopicNames;
  readonly #request = new Request();

  /**
   * @param options.maxFrameBytes Maximum request size. Larger requests are left to the general
   * path.
   */
  constructor(options: { maxFrameBytes: number; topics: TopicNames }) {
    this.#maxFrameBytes = options.maxFrameBytes;
    this.#topics = options.topics;
  }

  /**
   * Returns views of the values, or `null` unless `bytes[0, end)` contains only complete `PUT`s for
   * one topic.
   */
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
