/**
 * A fake client connection for session tests. A test can also stall or break it.
 *
 * @module
 */

import { FrameReader, FrameWriter } from "../../../wire/mod.ts";
import { assert, type Connection, type DirectConnection } from "../../../world/mod.ts";
import { pushBytes } from "./push_bytes.ts";

/** Passes each `send` to the session as one read, and collects the responses. */
export class FakeConnection implements Connection {
  readonly remote = "test:1";
  readonly #incoming: Uint8Array[] = [];
  #wake: (() => void) | null = null;
  #isClosed = false;
  #isBroken = false;
  #isAtEnd = false;
  /** If true, the client has stopped reading, so writes never complete. */
  isReadPaused = false;
  #wakeWriter: (() => void) | null = null;
  #isWriting = false;
  /** Whether the connection supports synchronous I/O. */
  isDirect = false;
  /** Number of response bytes that the connection accepts synchronously. */
  headroomBytes = Infinity;
  readonly #reader = new FrameReader();
  readonly responses: string[] = [];
  writes = 0;

  send(bytes: Uint8Array): void {
    this.#incoming.push(bytes);
    this.#wake?.();
  }

  requests(...contents: (string | Uint8Array)[]): void {
    const writer = new FrameWriter();
    for (const content of contents) {
      writer.addFrame(typeof content === "string" ? new TextEncoder().encode(content) : content);
    }
    this.send(writer.bytes.slice());
  }

  /** Half-closes the connection from the client's side. */
  endOfStream(): void {
    this.#isAtEnd = true;
    this.#wake?.();
  }

  /** Whether the session has read all input. */
  get isRead(): boolean {
    return this.#incoming.length === 0;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#incoming.length === 0) {
      if (this.#isBroken) throw new Error("reset");
      if (this.#isClosed || this.#isAtEnd) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const next = this.#incoming.shift()!;
    const count = Math.min(into.length, next.length);
    into.set(next.subarray(0, count));
    if (count < next.length) this.#incoming.unshift(next.subarray(count));
    return count;
  }

  /** Enforces the same preconditions as a real connection, and throws synchronously. */
  write(bytes: Uint8Array): Promise<void> {
    assert(!this.#isWriting, "one write at a time");
    return this.#write(bytes);
  }

  async #write(bytes: Uint8Array): Promise<void> {
    if (this.#isBroken) throw new Error("reset");
    if (this.#isClosed) throw new Error("closed");
    this.#isWriting = true;
    while (this.isReadPaused && !this.#isClosed) {
      await new Promise<void>((resolve) => this.#wakeWriter = resolve);
    }
    this.#isWriting = false;
    if (this.#isClosed) throw new Error("closed");
    this.writes++;
    this.#keep(bytes);
  }

  get direct(): DirectConnection | null {
    if (!this.isDirect) return null;
    return {
      receive: (into, onReceived) => this.read(into).then(onReceived, () => onReceived(null)),
      send: (bytes) => {
        if (this.#isClosed || this.#isWriting) return 0;
        const taken = bytes.subarray(0, this.headroomBytes);
        this.#keep(taken);
        return taken.length;
      },
    };
  }

  /** Lets the client resume reading. */
  resumeReading(): void {
    this.isReadPaused = false;
    this.#wakeWriter?.();
  }

  #keep(bytes: Uint8Array): void {
    pushBytes(this.#reader, bytes);
    while (this.#reader.next() === "frame") {
      this.responses.push(
        new TextDecoder().decode(this.#reader.bytes.subarray(this.#reader.start, this.#reader.end)),
      );
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
    this.#wakeWriter?.();
  }

  /** Breaks the connection. */
  break(): void {
    this.#isBroken = true;
    this.close();
  }
}
