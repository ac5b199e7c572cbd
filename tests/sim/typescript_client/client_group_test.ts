import assert from "node:assert/strict";
import {
  type Message,
  OffsetMismatchError,
  PartitionLostError,
  type TailOptions,
  type WalrusClient,
} from "../../../client/mod.ts";
import { Consumer } from "../../../client/consumer/consumer.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { type ClientCluster, clientCluster, valuesOf } from "./client_cluster.ts";
import type { GroupPage } from "../../../server/protocols/http/api.ts";

const GROUP = { group: "g", autoCommit: true } as const;

type Handler = (message: Message, client: WalrusClient) => unknown;

/** Starts a member of `g` on a client of its own. While `isCut` is set, its requests fail. */
async function member(cluster: ClientCluster, handle: Handler, options: TailOptions = {}) {
  const wires = cluster.network.host("member");
  const state = { isCut: false, errors: [] as Error[] };
  const client = await cluster.connectClient("member", {
    network: {
      async connect(...all) {
        const connection = await wires.connect(...all);
        return {
          remote: connection.remote,
          close: () => connection.close(),
          read: (into) => connection.read(into),
          write: (bytes) =>
            state.isCut ? Promise.resolve(connection.close()) : connection.write(bytes),
        };
      },
    },
  });
  const loop = (async () => {
    const onError = (error: Error) => state.errors.push(error);
    for await (const message of client.tail("t", { ...GROUP, onError, ...options })) {
      await handle(message, client);
    }
  })();
  return Object.assign(state, { stop: () => Promise.all([client.close(), loop]) });
}

async function until(
  { clock }: ClientCluster,
  isDone: () => boolean | Promise<boolean>,
): Promise<void> {
  while (!await isDone()) await sleep(clock, 200);
}

async function isConsumed({ client }: ClientCluster): Promise<boolean> {
  return (await client.offsets("t", { group: "g" })).every((each) =>
    each.committedOffset === each.lastStableOffset
  );
}

async function fill({ client }: ClientCluster, count: number): Promise<string[]> {
  const values = Array.from({ length: count }, (_, i) => `${i}`);
  await Promise.all(values.map((value) => client.produce("t", { key: value, value })));
  return values.sort();
}

async function outputOf({ client }: ClientCluster): Promise<string[]> {
  return valuesOf(await Array.fromAsync(client.tail("out", { from: "earliest", follow: false })))
    .sort();
}

for (const seed of testSeeds(3)) {
  Deno.test(`A rolling deployment of members repeats nothing (seed ${seed})`, () =>
    clientCluster({ nodes: 3, settings: "partitions=12" }, async (cluster) => {
      const random = new SeededRandom(seed);
      const values = await fill(cluster, 1200);
      const seen = new Map<WalrusClient, Message[]>();
      const start = () =>
        member(cluster, (message, client) => {
          seen.getOrInsert(client, []).push(message);
          return sleep(cluster.clock, random.between(0, 100));
        });
      const members = [await start(), await start(), await start()];
      for (let round = 0; round < 6; round++) {
        members.push(await start());
        await sleep(cluster.clock, random.between(0, 3000));
        await members.shift()!.stop();
      }
      await until(cluster, () => isConsumed(cluster));
      for (const each of members) await each.stop();
      assert.deepEqual(valuesOf([...seen.values()].flat()).sort(), values);
      assert.ok(seen.size >= 6, `${seen.size} members had messages`);
    }));

  Deno.test(`A transactional copier repeats nothing if members are cut off and the coordinator dies (seed ${seed})`, () =>
    clientCluster({ nodes: 3, settings: "partitions=4" }, async (cluster) => {
      const random = new SeededRandom(seed);
      const { client, clock, machines } = cluster;
      await client.createTopic("out");
      const values = await fill(cluster, 400);
      const copy: Handler = (message, client) =>
        client.transaction(async (transaction) => {
          const more = random.chance(0.5) ? await transaction.read("t", { maxMessages: 3 }) : [];
          for (const each of [message, ...more]) transaction.put("out", each);
          await sleep(clock, random.between(0, 600));
        }, { message }).catch((error) => {
          if (!(error instanceof OffsetMismatchError)) throw error;
        });
      const members = [await member(cluster, copy), await member(cluster, copy)];
      await sleep(clock, random.between(2000, 4000));
      members[0]!.isCut = true;
      await sleep(clock, random.between(11_000, 16_000));
      members[0]!.isCut = false;
      await sleep(clock, random.between(0, 4000));
      machines[await machines[0]!.node!.broker.groups.coordinator() - 1]!.kill();
      await until(cluster, () => isConsumed(cluster));
      for (const each of members) await each.stop();
      await sleep(clock, 20_000); // for the transactions of the dead node
      assert.deepEqual(await outputOf(cluster), values);
      assert.ok(members[0]!.errors.length > 0);
    }));
}

Deno.test("A slow handler keeps its partition, and a hung one loses it and is fenced", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock } = cluster;
    await client.createTopic("out");
    await client.produce("t", ["quick", "slow", "hung"]);
    const first = await member(cluster, async (message, client) => {
      const { offset } = message;
      await sleep(clock, offset * 20_000);
      if (offset < 2) return;
      const copy = client.transaction((transaction) => transaction.put("out", "late"), { message });
      await assert.rejects(copy, PartitionLostError);
      await assert.rejects(client.commit("t", 3, { group: "g" }), PartitionLostError);
    }, { maxProcessingMs: 25_000 });
    await sleep(clock, 1000);
    const seen: Message[] = [];
    const second = await member(cluster, (message) => seen.push(message));
    await sleep(clock, 42_000);
    assert.equal(seen.length, 0);
    await sleep(clock, 20_000);
    assert.deepEqual([valuesOf(seen), await outputOf(cluster)], [["hung"], []]);
    assert.match(first.errors.join(), /t\/0@2 has exceeded maxProcessingMs/);
    await Promise.all([first.stop(), second.stop()]);
  }));

Deno.test("The coordinator accepts only the owner's commits, and only forwards", () =>
  clientCluster({ nodes: 3 }, async (cluster) => {
    const { client } = cluster;
    await fill(cluster, 3);
    const topic = { topic: "t", topicId: (await client.offsets("t"))[0]!.topicId };
    const join = async (id: string) => {
      const body = { ...topic, id, epoch: 0, owned: [], rebalanceTimeoutMs: 1000 };
      return {
        id,
        epoch: (await client.http<{ epoch: number }>("POST /v1/groups/g/heartbeat", body)).epoch,
      };
    };
    const [owner, other] = [await join("a"), await join("b")];
    const commit = (member: object | undefined, offset: number) =>
      client.http("POST /v1/groups/g/offsets", { ...topic, member, offsets: [{ offset }] });
    await commit(owner, 2);
    await commit(owner, 1);
    await assert.rejects(commit(other, 3), { code: "staleEpoch" });
    await assert.rejects(commit(undefined, 3), { code: "unknownMember" });
    const group = { name: "g", member: other, offsets: [{ ...topic, from: 2, to: 3 }] };
    await assert.rejects(client.http("POST /v1/transactions", { group }), { code: "staleEpoch" });
    assert.equal((await client.offsets("t", { group: "g" }))[0]!.committedOffset, 2);
    // Both members have crashed. A run to the end waits for their sessions.
    assert.equal((await Array.fromAsync(client.tail("t", { ...GROUP, follow: false }))).length, 1);
  }));

Deno.test("close() lets the handler finish, and then commits and leaves", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock } = cluster;
    await fill(cluster, 5);
    const running = await member(cluster, async (_, client) => {
      await sleep(clock, 2000);
      await client.produce("t", "from the handler");
    });
    await sleep(clock, 3000);
    await running.stop();
    assert.partialDeepStrictEqual(await client.offsets("t", { group: "g" }), [{
      committedOffset: 2,
      lastStableOffset: 7,
    }]);
    await client.commit("t", 0, { group: "g" }); // needs an empty group
  }));

Deno.test("createTopic() never undoes alterTopic()", () =>
  clientCluster({}, async ({ client }) => {
    const start = () =>
      client.createTopic("u", { partitions: 2, settings: { "retention.messages": 100 } });
    await Promise.all([start(), start()]);
    await client.alterTopic("u", { partitions: 3, settings: { "retention.messages": null } });
    await start();
    assert.partialDeepStrictEqual(await client.http("GET /v1/topics/u"), {
      partitionCount: 3,
      retention: { messages: null },
    });
    await client.deleteTopic("t");
    await client.deleteTopic("t");
    assert.deepEqual((await client.listTopics()).map(({ name }) => name), ["u"]);
  }));

Deno.test("A copier that starts before the log start offset skips nothing", () =>
  clientCluster({}, async (cluster) => {
    const { client } = cluster;
    await client.createTopic("out");
    await client.produce("t", ["a", "b", "c"]);
    await client.http("DELETE /v1/topics/t/messages?before=1");
    for await (
      const message of client.tail("t", { ...GROUP, from: 0, follow: false, onTrimmed() {} })
    ) {
      await client.transaction((transaction) => transaction.put("out", message), { message });
    }
    assert.deepEqual(await outputOf(cluster), ["b", "c"]);
  }));

Deno.test("A handler that hangs after an abort loses its partition", () =>
  clientCluster({}, async ({ client, clock }) => {
    await client.produce("t", "a");
    const stop = new AbortController();
    for await (
      const _ of client.tail("t", {
        ...GROUP,
        maxProcessingMs: 2000,
        signal: stop.signal,
        onError() {},
      })
    ) {
      stop.abort();
      await sleep(clock, 5000);
      assert.partialDeepStrictEqual(await client.http("GET /v1/groups/g"), {
        memberCount: 0,
        lag: 1,
      });
    }
  }));

Deno.test("A rejected join ends the loop with its reason", () =>
  clientCluster({}, async ({ client, machines }) => {
    await client.commit("t", 0, { group: "other" });
    const join = {
      memberId: "s",
      sessionMs: 45_000,
      clientId: "c",
      clientHost: "h",
      epoch: 0,
      topics: ["t"],
    };
    await machines[0]!.node!.broker.groups.shareHeartbeat("g", join);
    await assert.rejects(client.tail("t", GROUP).next(), { code: "unknownGroup" });
  }));

Deno.test("The list of groups marks a stuck and a slow group, but neither a healthy one nor a replay", () =>
  clientCluster({ nodes: 3 }, async (cluster) => {
    const { client, clock } = cluster;
    await client.produce("t", Array(400).fill({ value: "old", timestampMs: 1 }));
    const delaysMs = { healthy: 0, replay: 400, slow: 3000, stuck: 150_000 };
    const members = await Array.fromAsync(
      Object.entries(delaysMs),
      ([group, ms]) => member(cluster, () => sleep(clock, ms), { group }),
    );
    for (let second = 0; second < 130; second++) {
      await Promise.all([client.produce("t", "new"), sleep(clock, 1000)]);
    }
    const { groups } = await client.http<GroupPage>("GET /v1/groups?trend=true");
    assert.deepEqual(groups.map(({ problem }) => problem), [null, null, "fallingBehind", "stuck"]);
    assert.deepEqual(groups.map(({ lagMs }) => lagMs! > 5000), [false, true, true, true]);
    await Promise.all(members.map((each) => each.stop()));
  }));

Deno.test("A member that is cut off stops consuming before its partition is reassigned", () =>
  clientCluster({}, async (cluster) => {
    const { clock } = cluster;
    await fill(cluster, 500);
    const handlers: string[] = [];
    const start = (name: string) =>
      member(cluster, () => {
        if (handlers.at(-1) !== name) handlers.push(name);
        return sleep(clock, 100);
      });
    const first = await start("first");
    await sleep(clock, 1000);
    first.isCut = true;
    const second = await start("second");
    await sleep(clock, 20_000);
    first.isCut = false;
    await Promise.all([first.stop(), second.stop()]);
    assert.deepEqual(handlers, ["first", "second"]);
  }));

Deno.test("A new owner waits while the node reports a pending transactional commit", () =>
  clientCluster({}, async (cluster) => {
    await fill(cluster, 3);
    const seen: Message[] = [];
    const { offsets } = Consumer.prototype;
    using patch = new DisposableStack();
    patch.defer(() => Consumer.prototype.offsets = offsets);
    Consumer.prototype.offsets = async function (...all) {
      return (await offsets.apply(this, all)).map((each) => ({ ...each, hasPendingCommit: true }));
    };
    const running = await member(cluster, (message) => seen.push(message));
    await sleep(cluster.clock, 5000);
    const seenWhilePending = seen.length;
    patch.dispose();
    await sleep(cluster.clock, 1000);
    await running.stop();
    assert.deepEqual([seenWhilePending, seen.length], [0, 3]);
  }));

Deno.test("A copier outlasts a lost response and a long outage, and reports the outage", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock, faults, machines } = cluster;
    await client.createTopic("out");
    const values = await fill(cluster, 5);
    let commits = 0;
    faults.isLost = (line) => line.endsWith("/transactions") && ++commits === 1;
    const errors: Error[] = [];
    for await (const message of client.tail("t", { ...GROUP, onError: (e) => errors.push(e) })) {
      if (message.offset === 2) {
        machines[0]!.kill();
        clock.after(50_000, () => machines[0]!.start());
      }
      await client.transaction((transaction) => transaction.put("out", message), { message });
      if (message.offset === 4) break;
    }
    assert.deepEqual(await outputOf(cluster), values);
    assert.match(errors.join(), /The consumer of t keeps retrying/);
  }));

Deno.test("A member reports deleted messages, and stops before them if onError throws", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", ["a", "b", "c", "d"]);
    await client.commit("t", 1, { group: "g" });
    await client.http("DELETE /v1/topics/t/messages?before=3");
    const read = (onError: (error: Error) => void) =>
      Array.fromAsync(client.tail("t", { ...GROUP, follow: false, onError }));
    const deleted = /OffsetOutOfRangeError: Offsets 1 to 2 of t\/0 were deleted/;
    await assert.rejects(read(assert.fail), deleted);
    const errors: Error[] = [];
    assert.deepEqual(valuesOf(await read((error) => errors.push(error))), ["d"]);
    assert.match(errors.join(), deleted);
  }));

Deno.test("A member whose handler has blocked the event loop gets a long session", () =>
  clientCluster({}, async (cluster) => {
    const { clock } = cluster;
    await fill(cluster, 3);
    let blockedUntilMs = 0;
    const after: typeof clock.after = (delayMs, task) => {
      let timer = clock.after(delayMs, () => {
        timer = clock.after(Math.max(0, blockedUntilMs - clock.nowMs()), task);
      });
      return { cancel: () => timer.cancel() };
    };
    await using client = await cluster.connectClient("member", {
      clock: {
        after,
        nowMs: () => clock.nowMs(),
        wallMs: () => clock.wallMs(),
        soon: (task) => clock.soon(task),
        scheduler: clock.scheduler,
      },
    });
    const options = { ...GROUP, follow: false, onError: assert.fail };
    for await (const { offset } of client.tail("t", options)) {
      const blockMs = offset === 0 ? 6000 : 30_000;
      blockedUntilMs = clock.nowMs() + blockMs;
      await sleep(clock, blockMs);
    }
    assert.ok(await isConsumed(cluster));
  }));

Deno.test("A member continues while other code keeps blocking the event loop", () =>
  clientCluster({}, async (cluster) => {
    const { clock } = cluster;
    await fill(cluster, 3);
    // Timers fire together, between two blocks of 2 s.
    const due = new Set<() => void>();
    const unblock = () => {
      for (const task of due) task();
      due.clear();
    };
    const after: typeof clock.after = (delayMs, task) => {
      const timer = clock.after(delayMs, () => {
        if (due.size === 0) clock.after(2000, unblock);
        due.add(task);
      });
      const cancel = () => {
        timer.cancel();
        due.delete(task);
      };
      return { cancel };
    };
    await using client = await cluster.connectClient("member", {
      clock: {
        after,
        nowMs: () => clock.nowMs(),
        wallMs: () => clock.wallMs(),
        soon: (task) => clock.soon(task),
        scheduler: clock.scheduler,
      },
    });
    const stop = new AbortController();
    clock.after(60_000, () => stop.abort());
    const options = { ...GROUP, follow: false, signal: stop.signal };
    for await (const _ of client.tail("t", options)) {
      await new Promise<void>((end) => after(1, end));
    }
    assert.ok(await isConsumed(cluster));
  }));
