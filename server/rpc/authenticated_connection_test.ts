import assert from "node:assert/strict";
import fc from "fast-check";
import { concatBytes, type Connection } from "../../world/mod.ts";
import { AuthenticatedConnection, WRITE_BYTES_MAX } from "./authenticated_connection.ts";

const [ours, theirs] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [
  Uint8Array,
  Uint8Array,
];

/** A connection that reads the current content of `sent`. */
function connectionOver(sent: Uint8Array[], received: Uint8Array[] = []): Connection {
  return {
    remote: "other:1",
    write: (bytes) => {
      sent.push(bytes.slice());
      return Promise.resolve();
    },
    read: (into) => {
      const next = received.shift();
      if (next === undefined) return Promise.resolve(null);
      into.set(next.subarray(0, into.length));
      if (next.length > into.length) received.unshift(next.subarray(into.length));
      return Promise.resolve(Math.min(next.length, into.length));
    },
    close: () => {},
  };
}

function sideOf(connection: Connection, isCaller: boolean) {
  const [sendKey, receiveKey] = isCaller ? [ours, theirs] : [theirs, ours];
  return new AuthenticatedConnection(connection, {
    sendKey,
    receiveKey,
    arrived: new Uint8Array(0),
  });
}

/** Reads everything on the accepting side, up to `intoBytes` at a time. */
async function readAll(writes: Uint8Array[], { intoBytes = 10_000 }: {
  intoBytes?: number;
} = {}): Promise<Uint8Array> {
  const side = sideOf(connectionOver([], writes), false);
  const read: Uint8Array[] = [];
  const into = new Uint8Array(intoBytes);
  while (true) {
    const count = await side.read(into);
    if (count === null) return concatBytes(read);
    read.push(into.slice(0, count));
  }
}

const lengths = fc.oneof(
  fc.integer({ min: 1, max: 100 }),
  fc.integer({ min: 65_530, max: 65_540 }),
  fc.integer({ min: 1, max: WRITE_BYTES_MAX }),
);

Deno.test("AuthenticatedConnection delivers the peer's data regardless of fragmentation", async () => {
  await fc.assert(
    fc.property(
      fc.array(lengths, { maxLength: 5 }),
      fc.integer({ min: 1000, max: 300_000 }),
      fc.integer({ min: 1000, max: 300_000 }),
      async (writes, pieceBytes, intoBytes) => {
        const sent: Uint8Array[] = [];
        const caller = sideOf(connectionOver(sent), true);
        const written = writes.map((length, i) => new Uint8Array(length).fill(i + 1));
        for (const [i, bytes] of written.entries()) {
          // Some writes have headroom for the header.
          const memory = concatBytes([new Uint8Array(1000), bytes]);
          await caller.write(memory.subarray(1000), i % 2 === 0 ? 1000 : 0);
        }
        const all = concatBytes(sent);
        const pieces: Uint8Array[] = [];
        for (let at = 0; at < all.length; at += pieceBytes) {
          pieces.push(all.slice(at, at + pieceBytes));
        }
        assert.deepEqual(await readAll(pieces, { intoBytes }), concatBytes(written));
      },
    ),
    { numRuns: 30 },
  );
});

Deno.test("AuthenticatedConnection detects any tampering in transit", async () => {
  const sent: Uint8Array[] = [];
  const caller = sideOf(connectionOver(sent), true);
  for (const text of ["first", "second", "third!"]) {
    await caller.write(concatBytes([new Uint8Array(30), new TextEncoder().encode(text)]), 0);
  }
  // Each header is a separate write.
  const [first, second, third] = [0, 2, 4].map((at) => concatBytes(sent.slice(at, at + 2)));
  const answers: Uint8Array[] = [];
  await sideOf(connectionOver(answers), false).write(new Uint8Array(10));
  const changes: Record<string, Uint8Array[]> = {
    dropped: [first!, third!],
    repeated: [first!, first!],
    reordered: [second!, first!],
    reflected: [...answers],
    added: [first!, new Uint8Array(100).fill(1)],
  };
  for (let at = 0; at < first!.length; at++) {
    changes[`changed at ${at}`] = [first!.map((byte, i) => i === at ? byte ^ 1 : byte), second!];
  }
  for (const [how, writes] of Object.entries(changes)) {
    const read = await readAll(writes).catch((error: Error) => error.message);
    // If the header's length is increased, the reader waits for more data.
    if (typeof read !== "string") assert.equal(read.length, 0, how);
    else assert.match(read, /data from other:1 was modified in transit/);
  }
  assert.equal((await readAll([first!, second!, third!])).length, 107);
});
