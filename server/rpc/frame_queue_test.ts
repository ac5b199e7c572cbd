import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { concatBytes, type Connection } from "../../world/mod.ts";
import { FrameKind, FrameReader } from "./frame.ts";
import { FrameQueue, type LargeBody } from "./frame_queue.ts";

/** A connection whose writes the test completes manually. */
class HeldConnection {
  readonly written: Uint8Array[] = [];
  readonly #ends: (() => void)[] = [];
  readonly connection = fake<Connection>({
    write: (bytes: Uint8Array) => {
      this.written.push(bytes);
      return new Promise<void>((resolve) => this.#ends.push(resolve));
    },
  });

  /** Completes `count` writes in order. */
  async end(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      await settled();
      this.#ends.shift()!();
    }
    await settled();
  }
}

const settled = () => new Promise<void>((resolve) => setTimeout(resolve));
const header = (callId: number) => ({ kind: FrameKind.response, method: 0, callId });

function newQueue(maxBytes = 10_000_000): { queue: FrameQueue; held: HeldConnection } {
  const held = new HeldConnection();
  const onBroken = (error: unknown) => assert.fail(String(error));
  const queue = new FrameQueue(held.connection, { maxBytes, onBroken, onWritten: () => {} });
  return { queue, held };
}

function longBody(fill: number, released: number[]): LargeBody {
  const rest = new Uint8Array(100_000).fill(fill);
  return { head: Uint8Array.of(fill), rest, release: () => released.push(fill) };
}

Deno.test("FrameQueue.pushLarge() sends a body without copying, after the queued small frames", async () => {
  const { queue, held } = newQueue();
  const released: number[] = [];
  const bodies = [1, 2].map((fill) => longBody(fill, released));
  bodies.forEach((body, i) => assert.ok(queue.pushLarge(header(i + 1), body)));
  await held.end(1);
  assert.equal(held.written[1]!.buffer, bodies[0]!.rest.buffer);
  assert.ok(queue.push(header(3), Uint8Array.of(9)));
  assert.deepEqual(released, []);
  await held.end(3);
  assert.deepEqual(released, [1, 2]);
  assert.equal(queue.queuedBytes, 0);

  const reader = new FrameReader({ bufferBytes: 1_000_000, maxBodyBytes: 200_000 });
  const bytes = concatBytes(held.written.map((written) => written.slice()));
  reader.space().set(bytes);
  reader.filled(bytes.length);
  const frames: [number, number][] = [];
  while (reader.next()) frames.push([reader.callId, reader.body.length]);
  assert.deepEqual(frames, [[1, 100_001], [3, 1], [2, 100_001]]);
});

Deno.test("FrameQueue.pushLarge() uses a single write if the body has enough headroom", async () => {
  for (const headroomBefore of [12, 13]) {
    const { queue, held } = newQueue();
    const rest = new Uint8Array(70_000).fill(7).subarray(20);
    const body = { head: Uint8Array.of(1), rest, headroomBefore, release: () => {} };
    assert.ok(queue.pushLarge(header(5), body));
    await held.end(headroomBefore === 12 ? 2 : 1);
    assert.equal(queue.queuedBytes, 0);
    const reader = new FrameReader({ bufferBytes: 100_000, maxBodyBytes: 100_000 });
    const bytes = concatBytes(held.written);
    reader.space().set(bytes);
    reader.filled(bytes.length);
    assert.ok(reader.next());
    assert.deepEqual([reader.callId, reader.body[0], reader.body.length], [5, 1, 69_981]);
    assert.ok(reader.body.subarray(1).every((byte) => byte === 7));
    assert.equal(reader.next(), false);
  }
});

Deno.test("FrameQueue prioritizes one-way messages, and preserves the order of requests", async () => {
  const { queue, held } = newQueue(100_000_000);
  const push = (kind: FrameKind, callId: number, bytes: number) =>
    assert.ok(queue.push({ kind, method: 1, callId }, new Uint8Array(bytes)));
  for (let id = 1; id <= 40; id++) push(FrameKind.request, id, 500_000);
  await settled();
  push(FrameKind.oneway, 0, 100);
  push(FrameKind.request, 41, 100);
  push(FrameKind.oneway, 0, 200);
  while (queue.queuedBytes > 0) await held.end(1);

  const bytes = concatBytes(held.written.map((written) => written.slice()));
  const reader = new FrameReader({ bufferBytes: bytes.length, maxBodyBytes: 500_000 });
  reader.space().set(bytes);
  reader.filled(bytes.length);
  const frames: (number | string)[] = [];
  while (reader.next()) {
    frames.push(reader.kind === FrameKind.oneway ? `${reader.body.length} bytes` : reader.callId);
  }
  const calls = frames.filter((frame) => typeof frame === "number");
  assert.deepEqual(calls, Array.from({ length: 41 }, (_, i) => i + 1));
  assert.deepEqual(frames.slice(3, 5), ["100 bytes", "200 bytes"]);
});

Deno.test("FrameQueue accepts a bounded number of heartbeats when it is full of requests", async () => {
  const { queue, held } = newQueue(3_000_000);
  const request = { kind: FrameKind.request, method: 1, callId: 1 };
  const oneWay = { kind: FrameKind.oneway, method: 1, callId: 0 };
  for (const bytes of [1_100_000, 100_000, 0]) {
    while (queue.push(request, new Uint8Array(bytes)));
  }
  assert.ok(queue.push(oneWay, new Uint8Array(100)));
  assert.equal(queue.push(request, new Uint8Array(0)), false);
  let taken = 0;
  while (queue.push(oneWay, new Uint8Array(1_000_000))) taken++;
  assert.ok(taken < 10);
  await held.end(1);
  queue.close();
  await held.end(1);
});

Deno.test("FrameQueue releases each large body once, even if it is rejected or never sent", async () => {
  const { queue, held } = newQueue(250_000);
  const released: number[] = [];
  const pushed = [1, 2, 3].map((fill) => queue.pushLarge(header(fill), longBody(fill, released)));
  assert.deepEqual([pushed, released], [[true, true, false], [3]]);
  await held.end(1);
  queue.close();
  assert.deepEqual(released, [3, 2]); // the first one is being written
  await held.end(1);
  assert.deepEqual(released, [3, 2, 1]);
  assert.equal(queue.pushLarge(header(4), longBody(4, released)), false);
  assert.deepEqual(released, [3, 2, 1, 4]);
});
