import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf, type Log, type ReadResult } from "../../../storage/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { TurnTasks } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { ReplicateResponse, StreamedBatch } from "../follower/mod.ts";
import { type FeedDeps, ReplicaFeed } from "./replica_feed.ts";
import { NO_CONTROL } from "../segment/mod.ts";
import { TailBuffer } from "./replica_feed.ts";
import { STREAMED_BYTES_MAX, StreamWindow } from "./stream_window.ts";
import { NO_DELAY } from "../../../tests/helpers/flow_control.ts";
import { DelayLimit } from "../flow_control/mod.ts";

const record = batchOf(new Uint8Array(10));

/** The dependencies of a feed, with stubs for its writer and link. */
interface Deps extends Omit<FeedDeps, "random" | "link" | "node" | "target" | "window" | "writer"> {
  window?: StreamWindow;
  log: Log;
  connected: () => Promise<void> | null;
  probe: () => Promise<ReplicateResponse>;
  send: (streamed: StreamedBatch, onResponse: (response: ReplicateResponse) => void) => void;
  committed: () => number;
  onDurable: (position: number) => void;
}

function feedOf({ committed, connected, log, onDurable, probe, send, ...deps }: Deps) {
  return new ReplicaFeed({
    random: NO_JITTER,
    window: new StreamWindow(new DelayLimit(NO_DELAY)),
    ...deps,
    node: 2,
    target: { partition: "t", segment: 1 },
    writer: {
      log,
      hasWaitingReader: false,
      get committed() {
        return { position: 0, offset: committed(), bytes: 0, control: NO_CONTROL };
      },
      acknowledge: (_node, position) => onDurable(position),
    },
    link: {
      connected,
      probe,
      send: (_node, append, listener) => send(append, listener),
    },
  });
}

Deno.test("ReplicaFeed sends records that reach the disk during a log read", async () => {
  const clock = new SimClock();
  const sent: StreamedBatch[] = [];
  let isWritten = false;
  const log = fake<Log>({
    endPosition: 1,
    // The read starts before the record is written, and completes afterwards.
    read: (): Promise<ReadResult> => {
      const found = { firstPosition: 0, firstOffset: 0, isContinued: false };
      if (isWritten) return Promise.resolve({ ...found, ...record });
      isWritten = true;
      feed.wake();
      const nothing = { bytes: new Uint8Array(0), count: 0, entryCount: 0 };
      return Promise.resolve({ ...found, ...nothing });
    },
  });
  const feed = feedOf({
    log,
    tail: new TailBuffer(1, { capacityBytes: 1000 }), // the record is not buffered
    clock,
    turn: new TurnTasks(clock),
    connected: () => null,
    probe: () => Promise.resolve({ end: 0, durable: 0 }),
    send: (streamed, onResponse) => {
      sent.push({ ...streamed });
      queueMicrotask(() => onResponse({ end: 1, durable: 1 }));
    },
    committed: () => 0,
    onDurable: () => {},
  });
  feed.start();
  await clock.runFor(1000);
  assert.deepEqual(sent.map(({ position, batch }) => [position, batch.count]), [[0, 1]]);
  feed.stop();
});

/** A feed of a new segment. `append` adds a record. */
function newFeed(deps: Partial<Deps> = {}) {
  const clock = new SimClock();
  const tail = new TailBuffer(0, { capacityBytes: 1000 });
  const log = { endPosition: 0 };
  const calls: string[] = [];
  const feed = feedOf({
    log: log as Log,
    tail,
    clock,
    turn: new TurnTasks(clock),
    connected: () => null,
    probe: () => {
      calls.push("probe");
      return Promise.resolve({ end: 0, durable: 0 });
    },
    send: ({ position, batch }, onResponse) => {
      calls.push(`${position}, ${batch.count}`);
      const end = position + batch.count;
      queueMicrotask(() => onResponse({ end, durable: end }));
    },
    committed: () => 0,
    onDurable: () => {},
    ...deps,
  });
  feed.start();
  const append = () => {
    const position = log.endPosition++;
    if (feed.offer(position, record)) return;
    tail.append(position, record);
    feed.wake();
  };
  return { append, calls, clock, feed };
}

Deno.test("ReplicaFeed needs no probe for a new segment, and does nothing before the first append", async () => {
  let asked = 0;
  const connected = () => {
    asked++;
    return null;
  };
  const { append, calls, clock, feed } = newFeed({ connected });
  await clock.runFor(1000);
  assert.equal(asked, 0);
  for (let i = 0; i < 2; i++) append();
  await clock.runFor(1000);
  assert.deepEqual(calls, ["0, 2"]);
  feed.stop();
});

Deno.test("ReplicaFeed sends an append immediately to an in-sync follower, and batches the rest of the turn", async () => {
  const { append, calls, clock, feed } = newFeed();
  append();
  await clock.runFor(1000);
  for (let i = 0; i < 5; i++) append();
  assert.deepEqual(calls, ["0, 1", "1, 1", "2, 1"]);
  await clock.runFor(1000);
  assert.deepEqual(calls.slice(3), ["3, 3"]);
  feed.stop();
});

Deno.test("ReplicaFeed sends nothing after it is stopped, including batched appends", async () => {
  const { append, calls, clock, feed } = newFeed();
  append();
  feed.stop();
  await clock.runFor(1000);
  assert.deepEqual(calls, []);
});

Deno.test("ReplicaFeed doesn't buffer the first append while the node is disconnected", async () => {
  const node = Promise.withResolvers<void>();
  let connected: Promise<void> | null = node.promise;
  const { append, calls, clock, feed } = newFeed({ connected: () => connected });
  assert.equal(feed.next, 0);
  append();
  await clock.runFor(1000);
  assert.equal(feed.next, null);
  connected = null;
  node.resolve();
  await clock.runFor(1000);
  assert.deepEqual(calls, ["probe", "0, 1"]);
  feed.stop();
});

Deno.test("ReplicaFeed waits while its node is disconnected, and resumes when it reconnects", async () => {
  const clock = new SimClock();
  const node = Promise.withResolvers<void>();
  let probes = 0;
  const acknowledged: number[] = [];
  const feed = feedOf({
    log: { endPosition: 1 } as Log,
    tail: new TailBuffer(1, { capacityBytes: 1000 }),
    clock,
    turn: new TurnTasks(clock),
    connected: () => node.promise,
    probe: () => {
      probes++;
      return Promise.resolve({ end: 1, durable: 1 });
    },
    send: (_, onResponse) => onResponse("failed"),
    committed: () => 0,
    onDurable: (position) => acknowledged.push(position),
  });
  feed.start();
  await clock.runFor(60_000);
  assert.equal(probes, 0);
  node.resolve();
  await clock.runFor(1);
  assert.deepEqual(acknowledged, [1]);
  feed.stop();
});

Deno.test("ReplicaFeed leaks no memory for a node that never reconnects", async () => {
  let handlers = 0;
  const node = new Promise<void>(() => {});
  node.then = () => {
    handlers++;
    return new Promise(() => {});
  };
  const window = new StreamWindow(new DelayLimit(NO_DELAY));
  for (let segment = 0; segment < 100; segment++) {
    const { append, clock, feed } = newFeed({ connected: () => node, window });
    append();
    await clock.runFor(10);
    feed.stop();
  }
  assert.equal(handlers, 1);
});

Deno.test("ReplicaFeed propagates the high watermark to a disconnected node only after it reconnects", async () => {
  const node = Promise.withResolvers<void>();
  let isLost = false;
  let committed = 0;
  const told: number[] = [];
  const { append, clock, feed } = newFeed({
    connected: () => isLost ? node.promise : null,
    probe: () => Promise.resolve({ end: 1, durable: 1 }),
    committed: () => committed,
    send: (streamed, onResponse) => {
      told.push(streamed.committed);
      const response = isLost ? "failed" as const : { end: 1, durable: 1 };
      queueMicrotask(() => onResponse(response));
    },
  });
  append();
  await clock.runFor(1000);
  committed = 1;
  isLost = true;
  for (let i = 0; i < 10; i++) {
    feed.propagateCommit();
    await clock.runFor(250);
  }
  assert.deepEqual([told, feed.isCommitPropagated], [[0, 1], true]);
  isLost = false;
  node.resolve();
  await clock.runFor(1000);
  assert.equal(feed.isCommitPropagated, false);
  feed.propagateCommit();
  assert.deepEqual([told, feed.isCommitPropagated], [[0, 1, 1], true]);
  feed.stop();
});

Deno.test("ReplicaFeed sends one append at a time to a full disk, and the remainder once that succeeds", async () => {
  const clock = new SimClock();
  const tail = new TailBuffer(0, { capacityBytes: 1000 });
  for (let position = 0; position < 20; position++) tail.append(position, record);
  let end = 0;
  let isFull = true;
  const counts: number[] = [];
  const feed = feedOf({
    log: { endPosition: 20 } as Log,
    tail,
    clock,
    turn: new TurnTasks(clock),
    messageBytes: 50,
    connected: () => null,
    probe: () => Promise.resolve({ end, durable: end }),
    send: ({ position, batch }, onResponse) => {
      counts.push(batch.count);
      if (!isFull) end = position + batch.count;
      const response = isFull ? "failed" as const : { end, durable: end };
      queueMicrotask(() => onResponse(response));
    },
    committed: () => 0,
    onDurable: () => {},
  });
  feed.start();
  await clock.runFor(10_000);
  counts.length = 0;
  await clock.runFor(10_000);
  assert.ok(counts.length > 0 && counts.length <= 20, `it was sent ${counts.length} messages`);
  assert.ok(counts.every((count) => count === 1));
  isFull = false;
  counts.length = 0;
  await clock.runFor(1000);
  assert.equal(end, 20);
  assert.equal(counts[0], 1);
  assert.ok(counts.length < 10, "the others come together");
  feed.stop();
});

Deno.test("ReplicaFeed limits the bytes in flight to a node, regardless of the number of segments", async () => {
  const clock = new SimClock();
  const window = new StreamWindow(new DelayLimit(NO_DELAY));
  const batch = batchOf(new Uint8Array(1_000_000));
  const turn = new TurnTasks(clock);
  const responses: (() => void)[] = [];
  let sent = 0;
  let inFlightCount = 0;
  let inFlightMax = 0;
  const feeds = Array.from({ length: 20 }, (_, segment) => {
    // Half of them read from the log.
    const tail = new TailBuffer(0, { capacityBytes: segment % 2 * 10_000_000 });
    for (let position = 0; position < 5; position++) tail.append(position, batch);
    const read = (firstPosition: number) =>
      Promise.resolve({ ...batch, firstPosition, firstOffset: 0, isContinued: false });
    return feedOf({
      log: fake<Log>({ endPosition: 5, read }),
      tail,
      clock,
      turn,
      window,
      connected: () => null,
      probe: () => Promise.resolve({ end: 0, durable: 0 }),
      send: ({ position, batch: { bytes, count } }, onResponse) => {
        sent += count;
        inFlightCount += bytes.length;
        inFlightMax = Math.max(inFlightMax, inFlightCount);
        responses.push(() => {
          inFlightCount -= bytes.length;
          onResponse({ end: position + count, durable: position + count });
        });
      },
      committed: () => 0,
      onDurable: () => {},
    });
  });
  for (const feed of feeds) feed.start();
  await clock.runFor(100);
  for (let response = responses.shift(); response !== undefined; response = responses.shift()) {
    response();
    await clock.runFor(1);
  }
  assert.equal(sent, 100);
  assert.ok(inFlightMax <= STREAMED_BYTES_MAX + batch.bytes.length, `${inFlightMax} bytes`);
  for (const feed of feeds) feed.stop();
});

Deno.test("ReplicaFeed buffers nothing while other segments fill the node's window", async () => {
  const window = new StreamWindow(new DelayLimit(NO_DELAY));
  const { append, calls, clock, feed } = newFeed({ window });
  window.acquire(STREAMED_BYTES_MAX);
  append();
  assert.equal(feed.next, 0);
  await clock.runFor(1);
  assert.deepEqual([feed.next, calls], [null, []]);
  window.release(STREAMED_BYTES_MAX);
  await clock.runFor(1);
  assert.deepEqual([feed.next, calls], [1, ["0, 1"]]);
  feed.stop();
});

Deno.test("StreamWindow lets no light streams starve a waiting one", () => {
  const window = new StreamWindow(new DelayLimit(NO_DELAY));
  let isResumed = false;
  const heavy = { resume: () => isResumed = true, reconnect() {} };
  let inFlight = 0;
  const sendLight = () => {
    if (!window.hasCapacityFor({ resume() {}, reconnect() {} }, true)) return;
    window.acquire(16_000);
    inFlight++;
  };
  for (let i = 0; i < 40; i++) sendLight();
  assert.ok(!window.hasCapacityFor(heavy));
  for (let i = 0; i < 10_000 && inFlight > 0; i++) {
    inFlight--;
    window.release(16_000);
    sendLight();
  }
  assert.ok(isResumed, "160 MB of light requests have passed it");
});
