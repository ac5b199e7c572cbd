/**
 * The responses of one connection, in the order of their requests.
 *
 * @module
 */

import { type EntriesHead, ResponseWriter } from "../../../client/wire/mod.ts";
import type { ClientConnection } from "../mod.ts";

/** From this size on, packed entries are not copied to the other responses, but sent from where they are. */
const OWN_WRITE_BYTES = 32 * 1024;
/** Buffer that a connection keeps for its next responses: 10,000 idle connections must be cheap. */
const KEPT_BYTES = 16 * 1024;

/** The result of a `FETCH`. The bytes must not change until they are sent. */
export interface FetchedEntries extends EntriesHead {
  bytes: Uint8Array;
  /** Called when the bytes are no longer needed. */
  release?: (() => void) | undefined;
  /** So many bytes before them, in the same memory, may be overwritten. Default: 0. */
  roomBefore?: number;
  /** Offsets without a message were passed: also without entries, the client must hear where to go on. */
  hasPassed?: boolean;
}

/** One per connection. Its calls don't overlap. */
export class Responses {
  /** For the next responses. */
  readonly writer: ResponseWriter = new ResponseWriter();
  readonly #connection: ClientConnection;
  /** Bytes that are being sent besides those of the writer. */
  #entryBytes = 0;

  constructor(connection: ClientConnection) {
    this.#connection = connection;
  }

  /** Bytes of responses that are not sent yet. */
  get bufferedBytes(): number {
    return this.writer.lengthBytes + this.#entryBytes;
  }

  /** Resolves when the client has received all responses. */
  async send(): Promise<void> {
    if (this.writer.lengthBytes > 0) await this.#connection.write(this.writer.bytes);
    this.writer.clear(KEPT_BYTES);
  }

  /** Adds the response to a `FETCH`. A long one is sent at once, with those before it. */
  async entries(head: FetchedEntries): Promise<void> {
    const { bytes, hasPassed, release, roomBefore = 0 } = head;
    const { writer } = this;
    const isEmpty = head.count === 0 && !head.topicId && !hasPassed;
    try {
      if (isEmpty) return writer.empty();
      if (bytes.length < OWN_WRITE_BYTES) return writer.okEntries(head, bytes);
      writer.okEntriesHead(head, bytes.length);
      const { bytes: before, lengthBytes } = writer;
      this.#entryBytes = bytes.length;
      if (lengthBytes > roomBefore) {
        await this.send();
        return await this.#connection.write(bytes);
      }
      // One write for all: the client wakes up once.
      const start = bytes.byteOffset - lengthBytes;
      const all = new Uint8Array(bytes.buffer, start, lengthBytes + bytes.length);
      all.set(before);
      writer.clear(KEPT_BYTES);
      await this.#connection.write(all);
    } finally {
      this.#entryBytes = 0;
      release?.();
    }
  }
}
