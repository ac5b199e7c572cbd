import { MAX_BODY_BYTES } from "../common/config.ts";
import { concatBytes, MalformedError } from "../../world/mod.ts";
import assert from "node:assert/strict";
import fc from "fast-check";
import { encodeFrame, FRAME_HEADER_BYTES, FrameKind, FrameReader } from "./frame.ts";

const small = { bufferBytes: 64, maxBodyBytes: 500 };

interface Frame {
  kind: FrameKind;
  method: number;
  callId: number;
  body: Uint8Array;
}

/** Feeds bytes in chunks of the given sizes, as socket reads would. */
function readAll(bytes: Uint8Array, pieces: number[], reader = new FrameReader(small)): Frame[] {
  const frames: Frame[] = [];
  let at = 0;
  for (let i = 0; at < bytes.length; i++) {
    const space = reader.space();
    assert.ok(space.length > 0, "there is always room to read into");
    const count = Math.min(space.length, pieces[i % pieces.length] ?? 1, bytes.length - at);
    space.set(bytes.subarray(at, at + count));
    at += count;
    reader.filled(count);
    while (reader.next()) {
      const { kind, method, callId } = reader;
      frames.push({ kind, method, callId, body: reader.body.slice() });
    }
  }
  return frames;
}

Deno.test("FrameReader returns the written frames, however the bytes are split", async () => {
  const frame = fc.record(
    {
      kind: fc.integer({ min: 1, max: 9 }) as fc.Arbitrary<FrameKind>,
      method: fc.nat(2 ** 24 - 1),
      callId: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
      body: fc.uint8Array({ maxLength: small.maxBodyBytes }),
    },
    { noNullPrototype: true },
  );
  const pieces = fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 });
  await fc.assert(fc.property(fc.array(frame), pieces, (frames, sizes) => {
    const bytes = concatBytes(frames.map(({ body, ...header }) => encodeFrame(header, body)));
    assert.deepEqual(readAll(bytes, sizes), frames);
  }));
});

Deno.test("FrameReader throws only MalformedError and stays within its memory bound, for any bytes", async () => {
  const pieces = fc.array(fc.integer({ min: 1, max: 64 }), { minLength: 1 });
  const anyBytes = fc.oneof(
    fc.uint8Array({ maxLength: 2000 }),
    // Bytes that start like valid frames.
    fc.array(fc.tuple(fc.nat(600), fc.nat(12), fc.uint8Array({ maxLength: 600 }))).map((parts) =>
      concatBytes(parts.map(([length, kind, rest]) => {
        const bytes = new Uint8Array(5 + rest.length);
        new DataView(bytes.buffer).setUint32(0, length, true);
        bytes[4] = kind;
        bytes.set(rest, 5);
        return bytes;
      }))
    ),
  );
  await fc.assert(fc.property(anyBytes, pieces, (bytes, sizes) => {
    const reader = new FrameReader(small);
    try {
      readAll(bytes, sizes, reader);
    } catch (error) {
      assert.ok(error instanceof MalformedError, String(error));
    }
    assert.ok(reader.capacityBytes <= small.maxBodyBytes + FRAME_HEADER_BYTES);
  }));
});

Deno.test("FrameReader rejects invalid lengths before it allocates memory", () => {
  for (const length of [0, 7, 509, 2 ** 32 - 1]) {
    const reader = new FrameReader(small);
    const bytes = new Uint8Array(4);
    new DataView(bytes.buffer).setUint32(0, length, true);
    assert.throws(() => readAll(bytes, [4], reader), MalformedError);
    assert.equal(reader.capacityBytes, small.bufferBytes);
  }
  assert.throws(
    () =>
      readAll(encodeFrame({ kind: 12 as FrameKind, method: 0, callId: 0 }, new Uint8Array(0)), [
        99,
      ]),
    /kind 12/,
  );
});

Deno.test("FrameReader accepts the largest frame, and releases its memory afterwards", () => {
  const reader = new FrameReader({ bufferBytes: 4096, maxBodyBytes: MAX_BODY_BYTES });
  const body = new Uint8Array(MAX_BODY_BYTES).fill(7);
  const header = { kind: FrameKind.request, method: 1, callId: 2 };
  const frames = readAll(encodeFrame(header, body), [1_000_000], reader);
  assert.equal(frames.length, 1);
  assert.deepEqual(frames[0]!.body, body);
  reader.space();
  assert.ok(reader.capacityBytes <= 8 * 4096);
});

Deno.test("FrameReader.upgraded() keeps the bytes after the handshake", () => {
  const hello = encodeFrame({ kind: FrameKind.hello, method: 0, callId: 0 }, Uint8Array.of(1));
  const request = encodeFrame({ kind: FrameKind.request, method: 3, callId: 9 }, Uint8Array.of(2));
  const reader = new FrameReader(small);
  const cutAt = hello.length + 5;
  readOne(reader, concatBytes([hello, request]).subarray(0, cutAt));
  assert.ok(reader.next());
  const upgraded = reader.upgraded({ bufferBytes: 1000, maxBodyBytes: 5000 });
  readOne(upgraded, request.subarray(5));
  assert.ok(upgraded.next());
  assert.equal(upgraded.callId, 9);
});

function readOne(reader: FrameReader, bytes: Uint8Array): void {
  reader.space().set(bytes);
  reader.filled(bytes.length);
}

Deno.test("FrameReader reads large bodies into the supplied buffers", async () => {
  const frame = fc.record({
    callId: fc.nat(3),
    kind: fc.constantFrom(FrameKind.request, FrameKind.response),
    lengthBytes: fc.oneof(fc.nat(300), fc.integer({ min: 60_000, max: 200_000 })),
  });
  const pieces = fc.array(fc.integer({ min: 1, max: 300_000 }), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(fc.array(frame, { maxLength: 6 }), pieces, (specs, sizes) => {
      const expected = specs.map(({ lengthBytes, ...header }, i) => ({
        ...header,
        method: 0,
        body: new Uint8Array(lengthBytes).fill(i + 1),
      }));
      const given: Uint8Array[] = [];
      const reader = new FrameReader({ bufferBytes: 4096, maxBodyBytes: 300_000 });
      reader.bodyMemory = ({ kind, callId }, bytes) => {
        if (kind !== FrameKind.response || callId === 0) return null;
        given.push(new Uint8Array(bytes + 10));
        return given.at(-1)!;
      };
      const bytes = concatBytes(expected.map(({ body, ...header }) => encodeFrame(header, body)));
      // One-byte chunks would make the test too slow.
      assert.deepEqual(readAll(bytes, [...sizes, 50_000], reader), expected);
      const inMemory = expected.filter(({ body }) =>
        given.some((memory) => memory.length === body.length + 10 && memory[0] === body[0])
      );
      assert.equal(inMemory.length, given.length);
    }),
    { numRuns: 50 },
  );
});
