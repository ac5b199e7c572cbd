/**
 * An in-memory connection, for tests that run both a client and a server.
 *
 * @module
 */

import type { Connection } from "../../../world/network.ts";

/** Returns the two ends of a connection. Bytes written to one end are read from the other. */
export function connectedEnds(): [Connection, Connection] {
  const [there, back] = [new Stream(), new Stream()];
  return [endOf(there, back), endOf(back, there)];
}

function endOf(outgoing: Stream, incoming: Stream): Connection {
  return {
    remote: "test:1",
    read: (into) => incoming.read(into),
    write: (bytes) => Promise.resolve(outgoing.add(bytes.slice())),
    closeWrite: () => outgoing.end(),
    close: () => {
      incoming.end();
      outgoing.end();
    },
  };
}

/** Buffers the bytes in flight in one direction. */
class Stream {
  readonly #parts: Uint8Array[] = [];
  #isEnded = false;
  #wake = () => {};

  add(bytes: Uint8Array): void {
    this.#parts.push(bytes);
    this.#wake();
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#parts.length === 0) {
      if (this.#isEnded) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const next = this.#parts.shift()!;
    const count = Math.min(next.length, into.length);
    into.set(next.subarray(0, count));
    if (count < next.length) this.#parts.unshift(next.subarray(count));
    return count;
  }
}
