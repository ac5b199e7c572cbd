/**
 * A message, whoever wrote it and in whichever protocol.
 *
 * @module
 */

import type { MessageHeader } from "../../client/message_types.ts";

export type { MessageHeader };

/** Timestamp of a message that has none. */
export const NO_TIMESTAMP = -1;
/** What limits count for a message besides its key, value and headers, bytes. */
export const MESSAGE_OVERHEAD_BYTES = 20;

/** A message as all protocols see it. */
export interface Message {
  readonly offset: number;
  /** Milliseconds since 1970, or {@link NO_TIMESTAMP}. */
  readonly timestampMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly MessageHeader[];
}
