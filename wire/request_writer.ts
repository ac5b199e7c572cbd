/**
 * Encodes text protocol requests, for the client (docs/reference/text-protocol.md).
 *
 * @module
 */

import { FrameWriter } from "./frame_writer.ts";

/** Maximum number of topics whose encoded `PUT <topic> ` prefix is cached. */
const PUT_PREFIXES_MAX = 256;

/** Encodes requests into a buffer. Topic names must be valid (`isTopicName`). */
export class RequestWriter extends FrameWriter {
  readonly #prefixes = new Map<string, Uint8Array>();

  addPut(topic: string, payload: Uint8Array | string): void {
    let prefix = this.#prefixes.get(topic);
    if (prefix === undefined) {
      if (this.#prefixes.size >= PUT_PREFIXES_MAX) this.#prefixes.clear();
      prefix = new TextEncoder().encode(`PUT ${topic} `);
      this.#prefixes.set(topic, prefix);
    }
    if (typeof payload === "string") this.addTextFrame(payload, prefix);
    else this.addPrefixedFrame(prefix, payload);
  }
}
