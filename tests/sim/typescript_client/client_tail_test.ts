import assert from "node:assert/strict";
import {
  ClientClosedError,
  OffsetOutOfRangeError,
  TopicRecreatedError,
  UnknownTopicError,
} from "../../../client/common/errors.ts";
import {
  type OffsetRange,
  ReceivedMessage,
  type TailOptions,
  type WalrusClient,
} from "../../../client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch, RECORDED_MESSAGES, recordedBatches } from "../../helpers/records/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { clientCluster, valuesOf } from "./client_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";

const read = async (client: WalrusClient, options: TailOptions = {}) =>
  valuesOf(
    await Array.fromAsync(client.tail("t", { follow: false, autoCommit: true, ...options })),
  );
const committed = async (client: WalrusClient) =>
  (await client.offsets("t", { group: "g" })).map(({ committedOffset }) => committedOffset);

Deno.test("fetch() starts inside a batch, waits for a message, blocks no other request, and can be cancelled", () =>
  clientCluster({}, async ({ client, clock }) => {
    await client.produce("t", ["a", "b", "c"]);
    assert.deepEqual(valuesOf((await client.fetch("t", 1)).messages), ["b", "c"]);
    await assert.rejects(client.fetch("t", 4), OffsetOutOfRangeError);
    await assert.rejects(client.fetch("t", 0.5), /offset/);
    const startMs = clock.nowMs();
    assert.equal((await client.fetch("t", 3, { waitMs: 300 })).nextOffset, 3);
    assert.ok(clock.nowMs() >= startMs + 300);
    const waiting = client.fetch("t", 3, { waitMs: 60_000 });
    await sleep(clock, 100);
    await client.put("t", "d");
    assert.deepEqual(valuesOf((await waiting).messages), ["d"]);
    const giveUp = new AbortController();
    const reason = new Error("enough");
    clock.after(100, () => giveUp.abort(reason));
    await assert.rejects(client.fetch("t", 4, { waitMs: 60_000, signal: giveUp.signal }), reason);
    clock.after(100, () => client.close());
    await assert.rejects(client.fetch("t", 4, { waitMs: 60_000 }), ClientClosedError);
    assert.ok(clock.nowMs() < startMs + 1000);
  }));

Deno.test("tail() starts at any offset, and reports trimmed messages", () =>
  clientCluster({}, async ({ client, machines }) => {
    await client.produce("t", ["a", "b", "c", "d"]);
    await machines[0]!.node!.broker.deleteRecords("t", 2);
    for (
      const [from, values] of [
        ["earliest", "cd"],
        ["latest", ""],
        [3, "d"],
        [-1, "d"],
        [-9, "cd"],
        [[
          3,
        ], "d"],
      ] as const
    ) {
      assert.equal((await read(client, { from })).join(""), values, `${from}`);
    }
    await assert.rejects(read(client, { from: 1, onError: assert.fail }), OffsetOutOfRangeError);
    const ranges: OffsetRange[] = [];
    const onTrimmed = (range: OffsetRange) => {
      ranges.push(range);
    };
    assert.deepEqual(await read(client, { from: 1, onTrimmed }), ["c", "d"]);
    await assert.rejects(read(client, { from: 9, onTrimmed }), OffsetOutOfRangeError);
    assert.deepEqual(ranges, [{ partition: 0, offset: 1, count: 1 }]);
    await assert.rejects(client.tail("nobody").next(), UnknownTopicError);
  }));

Deno.test("tail() reads added partitions, and sends no requests after its loop ends", () =>
  clientCluster({ settings: "partitions=2" }, async ({ client, clock, requests }) => {
    const messages = client.tail("t");
    const first = messages.next();
    await sleep(clock, 100);
    await client.alterTopic("t", { partitions: 3 });
    await client.produce("t/2", "new");
    assert.equal((await first).value!.partition, 2);
    const waiting = messages.next();
    await sleep(clock, 100);
    await messages.return();
    assert.equal((await waiting).done, true);
    const { length } = requests;
    await sleep(clock, 20_000);
    assert.equal(requests.length, length);
  }));

Deno.test("tail() with a group commits processed offsets at its start, while it runs, and at its end", () =>
  clientCluster({ settings: "partitions=2" }, async ({ client, clock }) => {
    assert.deepEqual(await read(client, { group: "g", from: "latest" }), []);
    assert.deepEqual(await committed(client), [0, 0]);
    await client.produce("t/1", ["a", "b", "c", "d"]);
    for await (
      const { offset } of client.tail("t", { group: "g", from: "latest", autoCommit: true })
    ) {
      if (offset === 2) break;
      if (offset === 0) continue;
      await sleep(clock, 2000);
      assert.deepEqual(await committed(client), [0, 1]);
    }
    assert.deepEqual(await read(client, { group: "g" }), ["c", "d"]);
    assert.deepEqual(await committed(client), [0, 4]);
    await client.commit("t/1", 3, { group: "g" });
    assert.deepEqual(await read(client, { group: "g" }), ["d"]);
  }));

Deno.test("tail() does not commit a start offset that is out of range", () =>
  clientCluster({}, async ({ client, machines }) => {
    await client.produce("t", ["a", "b"]);
    await machines[0]!.node!.broker.deleteRecords("t", 1);
    for (const from of [0, 99]) {
      await assert.rejects(
        read(client, { group: "g", from, onError: assert.fail }),
        OffsetOutOfRangeError,
      );
      assert.deepEqual(await committed(client), [null]);
    }
  }));

Deno.test("tail() with a group reads a partition that was added between two runs from its start", () =>
  clientCluster({}, async ({ client }) => {
    await read(client, { group: "g", from: "latest" });
    await client.alterTopic("t", { partitions: 2 });
    await client.produce("t/1", "new");
    assert.deepEqual(await read(client, { group: "g", from: "latest" }), ["new"]);
  }));

Deno.test("A metric counts messages that are deleted before a group consumes them, even after the group resumes", () =>
  clientCluster({}, async ({ client, clock, machines }) => {
    const { broker } = machines[0]!.node!;
    const missed = async () => {
      await sleep(clock, 6000);
      return await metricValue(broker, "walrus_consumer_group_missed_records_total");
    };
    await client.produce("t", ["a", "b", "c", "d"]);
    await client.commit("t", 1, { group: "g" });
    await broker.deleteRecords("t", 1);
    assert.equal(await missed(), 0);
    await broker.deleteRecords("t", 3);
    assert.equal(await missed(), 2);
    assert.deepEqual(await read(client, { group: "g", onTrimmed: () => {} }), ["d"]);
    assert.equal(await missed(), 2);
  }));

Deno.test("tail() ends when its client is closed, even if it has more messages", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", ["a", "b"]);
    const messages = client.tail("t", { from: "earliest" });
    await messages.next();
    await client.close();
    assert.equal((await messages.next()).done, true);
    await assert.rejects(client.tail("t").next(), ClientClosedError);
  }));

Deno.test("Offsets of a deleted topic are not applied to a new topic with the same name", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", "old");
    const { topicId } = await client.fetch("t", 0);
    const messages = client.tail("t", { from: "earliest" });
    await messages.next();
    await client.http("DELETE /v1/topics/t");
    await client.register("t");
    await client.produce("t", ["a", "b"]);
    await assert.rejects(messages.next(), /re-created|unknown topic/);
    await assert.rejects(client.fetch("t", 1, { topicId }), TopicRecreatedError);
    await assert.rejects(
      read(client, { from: 1, topicId, onTrimmed: () => {} }),
      TopicRecreatedError,
    );
    await assert.rejects(client.commit("t", 1, { group: "g", topicId }), TopicRecreatedError);
    assert.deepEqual(await committed(client), [null]);
  }));

Deno.test("tail() reads from a node without a quorum, reports the outage, and resumes after it", () =>
  clientCluster({ nodes: 3 }, async ({ client, clock, machines }) => {
    await client.produce("t", "a");
    await sleep(clock, 3000);
    for (const machine of machines.slice(1)) machine.kill();
    const outage = Promise.withResolvers<void>();
    const messages = client.tail("t", { from: "earliest", onRetry: () => outage.resolve() });
    assert.equal((await messages.next()).value!.offset, 0);
    const next = messages.next();
    await outage.promise;
    for (const machine of machines.slice(1)) machine.start();
    await sleep(clock, 10_000);
    await client.produce("t", "b");
    assert.equal((await next).value!.offset, 1);
    await messages.return();
  }));

Deno.test("tail() switches to another node soon after its node stops responding", () =>
  clientCluster({ nodes: 3 }, async ({ client, clock, network }) => {
    await client.produce("t", "a");
    network.partition(["client"], ["n1"]);
    const startMs = clock.nowMs();
    for await (const _ of client.tail("t", { from: "earliest" })) break;
    assert.ok(clock.nowMs() < startMs + 15_000, `${clock.nowMs() - startMs} ms`);
  }));

Deno.test("tail() yields no message of an open or aborted transaction", () =>
  clientCluster({}, async ({ client, clock, machines }) => {
    const begin = (value: string) =>
      openTransaction({ administer: (call) => call(machines[0]!.node!.broker) }, value, {
        t: [{ key: null, value }],
      });
    await client.produce("t", "before");
    const abort = await begin("aborted");
    const commit = await begin("committed");
    await client.produce("t", "behind");
    await assert.rejects(read(client), { name: "OpenTransactionError", message: /aborted/ });
    assert.deepEqual(await read(client, { until: 1 }), ["before"]);
    await abort({ isCommit: false });
    await commit({ isCommit: true });
    await sleep(clock, 1000);
    assert.deepEqual(await read(client, { group: "g", maxBytes: 1 }), [
      "before",
      "committed",
      "behind",
    ]);
    assert.deepEqual(await committed(client), [6], "behind the markers");
  }));

Deno.test("HTTP accepts batches in any codec, rejects corrupt ones, and returns them decompressed", async () => {
  const recorded = await recordedBatches();
  await clientCluster({}, async (cluster) => {
    const produce = async (body: Uint8Array) =>
      (await sendHttp(cluster, { line: "POST /v1/topics/t/batches?partition=0", body })).status;
    const corrupt = keyedBatch([{ key: "k", value: "v" }]);
    corrupt[corrupt.length - 2]! ^= 1;
    const transactional = keyedBatch([{ key: "k", value: "v" }], {
      producerId: 1n,
      isTransactional: true,
    });
    for (const body of [corrupt, transactional, new Uint8Array(0)]) {
      assert.match(`${await produce(body)}`, /^4/);
    }
    for (const { records } of recorded) assert.equal(await produce(records), 200);
    assert.deepEqual(
      await Array.fromAsync(cluster.client.tail("t", { from: "earliest", follow: false })),
      recorded.flatMap(() => RECORDED_MESSAGES).map((each, offset) =>
        new ReceivedMessage({
          ...each,
          partition: 0,
          offset,
        })
      ),
    );
  });
});

Deno.test("tail() with from: -n counts messages, and not transaction markers", () =>
  clientCluster({}, async ({ client }) => {
    for (const value of "abcdef") await client.transaction((each) => each.put("t", value));
    const last = async (from: number) =>
      valuesOf(await Array.fromAsync(client.tail("t", { from, follow: false }))).join("");
    assert.deepEqual([await last(-1), await last(-4), await last(-7)], ["f", "cdef", "abcdef"]);
  }));

Deno.test("tail() with follow: false reads from the start to the end that it found", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", "a");
    await client.produce("t", "b");
    await client.produce("t", "c");
    const seen = [];
    // The third response also has a copy.
    for await (const message of client.tail("t", { follow: false, maxBytes: 100 })) {
      seen.push(message.text());
      await client.produce("t", message);
    }
    assert.deepEqual(seen, ["a", "b", "c"]);
    assert.deepEqual(valuesOf(await Array.fromAsync(client.tail("t", { until: 2 }))), ["a", "b"]);
  }));

Deno.test("A message's text methods throw for invalid UTF-8, and keep a byte order mark", () =>
  clientCluster({}, async ({ client }) => {
    const bytes = Uint8Array.of(0xc8);
    await client.produce("t", [{ key: bytes, value: bytes, headers: { h: bytes } }, "\ufeff7"]);
    const [binary, marked] = (await client.fetch("t", 0)).messages;
    for (
      const read of [
        () => binary!.text(),
        () => binary!.keyText(),
        () => binary!.header("h"),
        () => binary!.json(),
      ]
    ) {
      assert.throws(read, /at offset 0 of partition 0 is not/);
    }
    assert.deepEqual([marked!.text(), marked!.json()], ["\ufeff7", 7]);
  }));
