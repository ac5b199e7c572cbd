import assert from "node:assert/strict";
import { segmentLogName } from "../../../server/replication/mod.ts";
import { SimClient } from "../clients/client.ts";
import {
  directedCluster,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";
import { framesIn } from "../rpc_tap.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

/** Large enough that a few messages fill the disk. */
const MESSAGE = "x".repeat(1000);

for (const end of ["kill", "crash"] as const) {
  Deno.test(`Topics stay available when a node starts on a full disk, after a ${end}`, async () => {
    const { ask, clock, finish, machines } = await startedCluster("no room");
    assert.equal(await ask("REGISTER t"), "OK");
    const third = machines[2]!;
    const open = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!;
    /** Fills the given number of segments, and retries each message for some time. */
    const put = async (segments: number) => {
      for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
        const deadlineMs = clock.nowMs() + STEP_MS_MAX;
        while (await ask(`PUT t value ${i}`) !== "OK") {
          assert.ok(clock.nowMs() < deadlineMs, `node ${open().leader} leads and accepts nothing`);
        }
      }
    };
    await put(4);
    third[end]();
    await clock.runFor(3000);
    third.drive.capacityBytes = 0;
    third.start();
    await clock.runFor(3000);
    await put(9);
    // The node becomes a leader again once it has free space.
    third.drive.capacityBytes = Infinity;
    await clock.runFor(5000);
    for (let i = 0; i < 9 && open().leader !== 3; i++) await put(1);
    assert.equal(open().leader, 3);
    await put(3);
    finish();
  });
}

Deno.test("A node with a full disk leads no new segment until it has free space", async () => {
  const { ask, clock, machines } = await startedCluster("full while it runs");
  assert.equal(await ask("REGISTER t"), "OK");
  const segments = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments;
  /** Appends messages. Returns how often clients had to wait for a new leader. */
  const put = async (count: number) => {
    let outages = 0;
    let isOut = false;
    for (let taken = 0; taken < count;) {
      const isTaken = await ask(`PUT t ${MESSAGE}`) === "OK";
      if (isTaken) taken++;
      else if (!isOut) outages++;
      isOut = !isTaken;
    }
    return outages;
  };
  await put(2);
  const third = machines[2]!;
  third.drive.capacityBytes = 0;
  const outages = await put(20 * ENTRIES_PER_SEGMENT);
  assert.ok(outages <= 1, `${outages} times`);
  third.drive.capacityBytes = Infinity;
  await clock.runFor(5000);
  const { length } = segments();
  assert.equal(await put(4 * ENTRIES_PER_SEGMENT), 0);
  assert.ok(segments().slice(length).some(({ leader }) => leader === 3), "it leads again");
  for (const machine of machines) machine.kill();
});

/** A cluster with an idle topic. `third` holds a replica of it, and was started on a full disk. */
async function idleTopic({ nodes }: { nodes: number }) {
  const cluster = directedCluster("no room, and nobody writes", { nodes });
  const { clock, connect, machines, start } = cluster;
  await start();
  assert.equal(await (await connect("n1"))("REGISTER t"), "OK");
  const segments = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments;
  const third = machines[segments()[0]!.replicas[2]! - 1]!;
  third.kill();
  third.drive.capacityBytes = 0;
  third.start();
  await clock.runFor(STEP_MS_MAX);
  /** The last segment number. Segments that were sealed empty are not in metadata. */
  const lastNumber = () => segments().at(-1)!.number;
  return { ...cluster, lastNumber, segments, third };
}

Deno.test("An idle topic is not sealed repeatedly while one of its replicas has a full disk", async () => {
  const { clock, lastNumber, machines, third } = await idleTopic({ nodes: 3 });
  assert.ok(lastNumber() <= 2, `${lastNumber()} segments`);
  third.drive.capacityBytes = Infinity;
  await clock.runFor(STEP_MS_MAX);
  assert.ok(lastNumber() <= 3, `${lastNumber()} segments`);
  for (const machine of machines) machine.kill();
});

Deno.test("An idle topic moves away from a node with a full disk if there is another node", async () => {
  const { lastNumber, machines, segments, third } = await idleTopic({ nodes: 4 });
  const others = [1, 2, 3, 4].filter((id) => id !== third.nodeId);
  assert.deepEqual(segments().at(-1)!.replicas.toSorted(), others);
  assert.equal(lastNumber(), 2);
  for (const machine of machines) machine.kill();
});

Deno.test("When all disks are full, producers get an error, consumers continue, and a trim frees space", async () => {
  const { administer, clock, connect, machines, network, shape, start } = directedCluster(
    "all full",
  );
  const KIB = 1024;
  Object.assign(shape, {
    reserve: { bytes: 64 * KIB, aheadBytes: { min: 64 * KIB, max: 256 * KIB } },
    maxSegmentEntries: 1_000_000,
    maxSegmentBytes: 2 ** 30,
  });
  await start();
  const ask = await connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  for (const { drive } of machines) {
    drive.capacityBytes = drive.usedBytes + (200 + 50 * machines.length) * KIB;
  }
  /** Retries a request until it gets the expected response. */
  const retry = async (request: string, expected: RegExp) => {
    const endMs = clock.nowMs() + STEP_MS_MAX;
    while (true) {
      const response = await ask(request);
      if (expected.test(response)) break;
      assert.ok(clock.nowMs() < endMs, response);
      await clock.runFor(100);
    }
  };
  const taken: string[] = [];
  /**
   * Returns the last response. Earlier requests may time out until the nodes detect that all disks
   * are full.
   */
  const putMany = async (round: number) => {
    const client = await clock.settle(SimClient.connect({ clock, network }, "many", "n1"));
    let last = "";
    const puts = Array.from({ length: 40 }, async (_, i) => {
      const message = `${round}.${i} ${MESSAGE}`;
      const response = await client.ask((out) => out.addTextFrame(`PUT t ${message}`));
      if (response === "OK") taken.push(message);
      last = response;
    });
    await clock.settle(Promise.allSettled(puts), { maxMs: 60_000 });
    client.close();
    return last;
  };
  let last = "";
  for (let round = 0; round < 40; round++) last = await putMany(round);
  assert.match(last, /^ERR disk full: /);
  const segments = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!.segments;
  const lastNumber = () => segments().at(-1)!.number;
  assert.ok(lastNumber() < 20, `${lastNumber()} segments`);
  // Each leader detects once that all disks are full. After that, leadership is stable.
  for (let round = 100; round < 130; round++) {
    await clock.runFor(1000);
    await putMany(round);
  }
  const before = lastNumber();
  for (let round = 130; round < 160; round++) {
    await clock.runFor(1000);
    assert.match(await putMany(round), /^ERR disk full: /);
  }
  assert.equal(lastNumber(), before);

  const kept: string[] = [];
  using reader = await clock.settle(SimKafkaClient.connect({ clock, network }, "reader", "n1"));
  for (;;) {
    const { status, values } = await clock.settle(reader.fetch("t", kept.length));
    if (status === "end") break;
    assert.equal(status, "records");
    kept.push(...values);
  }
  assert.deepEqual(taken.filter((message) => !kept.includes(message)), []);
  // Advancing the shared cursor may require a new leader first.
  await retry("GET t", /^OK /);
  for (let i = 0; i < 100; i++) assert.match(await ask("GET t"), /^OK /);

  await administer((broker) => broker.deleteRecords("t", segments().at(-1)!.baseOffset));
  await retry("PUT t again", /^OK$/);
  for (const machine of machines) machine.kill();
});

const MESSAGES = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(50_000));
const WATCHED_MS = 10_000;
/** Maximum traffic to a node with a full disk in that time. It allows only occasional retries. */
const SENT_BYTES_MAX = 2_000_000;
/** The node must catch up within this time after space is freed. */
const CATCH_UP_MS_MAX = 10_000;

/** `method` is the RPC that carries the records. Sealed segments arrive in responses. */
const CASES = [
  { what: "an open segment", entriesPerSegment: 1000, method: "replicate" },
  { what: "sealed segments", entriesPerSegment: 4, method: null },
];

for (const { what, entriesPerSegment, method } of CASES) {
  Deno.test(`A node with a full disk is sent little of ${what}, and catches up after space is freed`, async () => {
    let sentBytes = 0;
    const { clock, connect, machines, shape, start } = directedCluster("full follower", {
      onBytes: (_machine, remote, bytes) => {
        const frames = remote.startsWith("n3") ? framesIn(bytes) ?? [] : [];
        for (const frame of frames) if (frame.method === method) sentBytes += frame.bytes.length;
        return bytes;
      },
    });
    shape.maxSegmentEntries = entriesPerSegment;
    shape.maxSegmentBytes = 2 ** 30;
    await start();
    const ask = await connect("n1");
    assert.equal(await ask("REGISTER t"), "OK");
    const [first, , third] = machines;
    third!.drive.capacityBytes = 0;
    for (const message of MESSAGES) await ask(`PUT t ${message}`);
    await clock.runFor(WATCHED_MS);
    const lengthsOn = (machine: typeof first) => {
      const { metadata, store } = machine!.node!.inspect();
      const { segments } = metadata.partitions.get("t")!;
      return segments.map(({ number }) => store.get(segmentLogName("t", number))?.endPosition ?? 0);
    };
    assert.notDeepEqual(lengthsOn(third), lengthsOn(first));

    sentBytes = 0;
    await clock.runFor(WATCHED_MS);
    assert.ok(sentBytes > 0, "the leader retries");
    assert.ok(sentBytes < SENT_BYTES_MAX, `${sentBytes} bytes were sent`);

    third!.drive.capacityBytes = Infinity;
    await clock.runFor(CATCH_UP_MS_MAX);
    assert.deepEqual(lengthsOn(third), lengthsOn(first));
    for (const machine of machines) machine.kill();
  });
}
