import assert from "node:assert/strict";
import {
  InvalidRequestError,
  type Queue,
  type ReceivedMessage,
  type TailOptions,
  UnknownTopicError,
  type WalrusClient,
} from "../../../client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { type ClientCluster, clientCluster, valuesOf } from "./client_cluster.ts";

type Handler = (messages: ReceivedMessage[], client: WalrusClient) => unknown;
type MemberOptions = TailOptions & { topic?: string; hasBatches?: boolean };

/** Starts a member of `g`. After `kill()`, it neither sends a request nor handles a message. */
async function member(
  cluster: ClientCluster,
  handle: Handler,
  { hasBatches = false, topic = "t", ...more }: MemberOptions = {},
) {
  const wires = cluster.network.host("member");
  const errors: Error[] = [];
  let isKilled = false;
  const client = await cluster.connectClient("member", {
    network: {
      async connect(...all) {
        const connection = await wires.connect(...all);
        return {
          remote: connection.remote,
          close: () => connection.close(),
          read: (into) => connection.read(into),
          write: (bytes) =>
            isKilled ? Promise.resolve(connection.close()) : connection.write(bytes),
        };
      },
    },
  });
  const onError = (error: Error) => errors.push(error);
  const options = { group: "g", from: "earliest", onError, ...more } as const;
  const handleAll = (messages: ReceivedMessage[]) => isKilled || handle(messages, client);
  const running = hasBatches
    ? client.batches(topic, { ...options, maxMessages: 7 }).each(handleAll)
    : client.tail(topic, options).each((message) => handleAll([message]));
  const stop = () => Promise.all([client.close(), running]);
  const kill = () => {
    isKilled = true;
    return stop();
  };
  return { client, errors, kill, running, stop };
}

async function until({ clock }: ClientCluster, isDone: () => unknown): Promise<void> {
  while (!await isDone()) await sleep(clock, 200);
}

async function committed({ client }: ClientCluster): Promise<(number | null)[]> {
  return (await client.offsets("t", { group: "g" })).map((each) => each.committedOffset);
}

for (const seed of testSeeds(8)) {
  Deno.test(`each() handles every message in order while handlers, members and nodes fail (seed ${seed})`, () =>
    clientCluster({ nodes: 3, settings: "partitions=4" }, async (cluster) => {
      const random = new SeededRandom(seed);
      const { client, clock, machines } = cluster;
      const count = 150;
      for (const partition of [0, 1, 2, 3]) {
        await client.produceMany(`t/${partition}`, Array(count).fill("x"));
      }
      /** By partition: the first offset that no handler has finished. */
      const next = [0, 0, 0, 0];
      const skipped: string[] = [];
      const handle: Handler = async (messages) => {
        await sleep(clock, random.between(0, 30 * messages.length));
        if (random.chance(0.3)) throw new Error("the database is away");
        for (const { offset, partition } of messages.splice(0)) {
          if (offset > next[partition]!) skipped.push(`${partition}@${next[partition]}`);
          next[partition] = Math.max(next[partition]!, offset + 1);
        }
      };
      const start = () => member(cluster, handle, { hasBatches: random.chance(0.3) });
      const members = [await start(), await start()];
      const stopped = [];
      for (let round = 0; round < 4; round++) {
        await sleep(clock, random.between(500, 3000));
        const leaving = members.shift()!;
        stopped.push(random.chance(0.5) ? leaving.kill() : leaving.stop());
        members.push(await start());
        const machine = machines[round % 3]!;
        machine.kill();
        await sleep(clock, random.between(500, 6000));
        machine.start();
      }
      await until(cluster, async () => (await committed(cluster)).every((at) => at === count));
      await Promise.all([...stopped, ...members.map(({ stop }) => stop())]);
      assert.deepEqual({ next, skipped }, { next: Array(4).fill(count), skipped: [] });
    }));
}

Deno.test("each() retries with growing pauses, stays a member, and stops during a pause", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock } = cluster;
    await client.produce("t", ["good", "bad", "later"]);
    const cause = new Error("can't bill");
    const attemptsMs: number[] = [];
    const { errors, stop } = await member(cluster, ([message]) => {
      if (message!.offset === 0) return;
      attemptsMs.push(clock.nowMs());
      throw cause;
    }, { maxProcessingMs: 2000 });
    await until(cluster, () => attemptsMs.length === 11);
    const pausesMs = attemptsMs.slice(1).map((atMs, i) => atMs - attemptsMs[i]!);
    const tenths = pausesMs.map((ms) => Math.round(ms / 100));
    assert.deepEqual(tenths, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300]);
    assert.equal(errors.length, 11);
    for (const error of errors) {
      assert.equal(error.message, "The handler of t/0@1 failed: Error: can't bill");
      assert.partialDeepStrictEqual({ ...error }, { topic: "t", partition: 0, offset: 1 });
      assert.equal(error.cause, cause);
    }
    const stopMs = clock.nowMs();
    await stop();
    assert(clock.nowMs() - stopMs < 1000);
    assert.deepEqual(await committed(cluster), [1]);
  }));

Deno.test("each() gives up a revoked partition during a pause", () =>
  clientCluster({ settings: "partitions=2" }, async (cluster) => {
    for (const partition of [0, 1]) await cluster.client.produce(`t/${partition}`, "x");
    const failing = await member(cluster, () => Promise.reject(new Error("broken")));
    await until(cluster, () => failing.errors.length === 10);
    const joinMs = cluster.clock.nowMs();
    const healthy = await member(cluster, () => {});
    await until(cluster, async () => (await committed(cluster)).includes(1));
    assert(cluster.clock.nowMs() - joinMs < 15_000, "the pause of 30 s was interrupted");
    await Promise.all([failing.stop(), healthy.stop()]);
  }));

Deno.test("each() doesn't repeat a transaction if the handler throws after it", () =>
  clientCluster({}, async (cluster) => {
    const { client } = cluster;
    await client.createTopic("out");
    await client.produce("t", ["a", "b"]);
    const { errors, stop } = await member(cluster, async ([message], client) => {
      const copy = { message: message! };
      await client.transaction((transaction) => transaction.put("out", message!), copy);
      throw new Error("can't log");
    });
    await until(cluster, () => errors.length >= 2);
    await stop();
    const copies = await Array.fromAsync(client.tail("out", { from: "earliest", follow: false }));
    assert.deepEqual(valuesOf(copies), ["a", "b"]);
  }));

Deno.test("each() waits for its topic, says so once, and misses no first message", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock } = cluster;
    const seen: ReceivedMessage[] = [];
    const options = { topic: "late", from: "latest" } as const;
    const { errors, running, stop } = await member(cluster, (all) => seen.push(...all), options);
    await sleep(clock, 70_000);
    await client.createTopic("late");
    await client.produce("late", "first");
    await until(cluster, () => seen.length === 1);
    assert.deepEqual(errors.map(({ name }) => name), ["UnknownTopicError"]);
    await client.deleteTopic("late");
    await assert.rejects(running, UnknownTopicError);
    await stop().catch(() => {});
  }));

Deno.test("each() resolves after an abort, once the handler has ended", () =>
  clientCluster({}, async (cluster) => {
    await cluster.client.produce("t", ["a", "b"]);
    const stopping = new AbortController();
    const handle = () => {
      stopping.abort();
      return sleep(cluster.clock, 5000);
    };
    const { running, stop } = await member(cluster, handle, { signal: stopping.signal });
    await running;
    assert.deepEqual(await committed(cluster), [1]);
    await stop();
  }));

Deno.test("each() resolves if it was stopped before its start, as a queue's does", () =>
  clientCluster({}, async (cluster) => {
    const aborted = await member(cluster, () => {}, { topic: "late", signal: AbortSignal.abort() });
    await aborted.running;
    assert.deepEqual(aborted.errors, []);
    await aborted.client.close();
    await aborted.client.tail("t", { group: "g" }).each(() => {});
  }));

Deno.test("each() rejects a loop without a group, or one that has started", () =>
  clientCluster({}, async ({ client }) => {
    await assert.rejects(client.tail("t").each(() => {}), InvalidRequestError);
    const loop = client.tail("t", { group: "g", follow: false });
    await loop.each(() => {});
    await assert.rejects(loop.each(() => {}), InvalidRequestError);
  }));

Deno.test("Iterating without autoCommit or autoAccept throws before it takes a message", () =>
  clientCluster({}, async ({ client, requests }) => {
    await client.produce("t", ["a", "b"]);
    const sent = requests.length;
    const queue: Queue = client.queue("t", "jobs");
    const loops: AsyncGenerator<unknown>[] = [
      client.tail("t", { group: "g" }),
      client.batches("t/0", { group: "g" }),
      queue[Symbol.asyncIterator](),
      queue.batches(),
    ];
    for (const loop of loops) {
      await assert.rejects(loop.next(), /InvalidRequestError: .*each\(\).*: true, .*: false, /);
    }
    assert.equal(requests.length, sent);
    const handled: unknown[] = [];
    await client.tail("t", { group: "g", follow: false }).each((each) => handled.push(each.text()));
    assert.deepEqual(handled, ["a", "b"]);
  }));

Deno.test("each() retries only the messages of a batch that its handler has not committed", () =>
  clientCluster({ nodes: 1, settings: "partitions=1" }, async ({ client }) => {
    await client.produceMany("t", Array(8).fill("x"));
    const handled: number[] = [];
    const failedAt: unknown[] = [];
    const loop = client.batches("t", {
      group: "g",
      from: "earliest",
      autoCommit: false,
      follow: false,
      onError(error) {
        assert.match(error.message, /Any of them may be the cause.*maxMessages: 1/);
        failedAt.push(error.offset);
      },
    });
    await loop.each(async (messages) => {
      for (const message of messages) {
        if (message.offset === 4 && failedAt.length < 3) throw new Error("the database is away");
        handled.push(message.offset);
        await loop.commit(message);
      }
    });
    assert.deepEqual(handled, [0, 1, 2, 3, 4, 5, 6, 7]);
    assert.deepEqual(failedAt, [0, 4, 4]);
  }));
