import assert from "node:assert/strict";
import { type Message, PartitionRequiredError, WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { RawClient, requestOnce, stepsOf, until, withCluster } from "./mod.ts";

const PARTITIONS = 6;
const KEYS = 20;
const ROUNDS = 5;

const textOf = (bytes: Uint8Array | null) => new TextDecoder().decode(bytes!);

Deno.test("A topic with several partitions", async (t) => {
  const step = stepsOf(t);
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "10" }, async ({ cluster, clientPorts }) => {
    await using client = await WalrusClient.connect(cluster.addresses, LONG_TIMEOUT);
    // The request is rejected until all nodes have announced support for partitions.
    await until(
      "the topic is registered",
      () => client.createTopic("orders", { partitions: PARTITIONS }).then(() => true, () => false),
    );

    await step("Messages with the same key go to one partition, in order", async () => {
      const clients = await Promise.all(
        clientPorts.map((port) => WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT)),
      );
      for (let round = 0; round < ROUNDS; round++) {
        await Promise.all(
          Array.from(
            { length: KEYS },
            (_, i) =>
              clients[(round + i) % clients.length]!.produce("orders", {
                key: `key ${i}`,
                value: `${round}`,
              }),
          ),
        );
      }
      for (const one of clients) await one.close();
      const found = new Map<string, Message[]>();
      let count = 0;
      for await (const message of client.tail("orders", { from: "earliest" })) {
        const key = textOf(message.key);
        found.set(key, [...found.get(key) ?? [], message]);
        if (++count === KEYS * ROUNDS) break;
      }
      assert.equal(found.size, KEYS);
      for (const messages of found.values()) {
        assert.deepEqual(messages.map(({ value }) => textOf(value)), ["0", "1", "2", "3", "4"]);
        assert.equal(new Set(messages.map(({ partition }) => partition)).size, 1);
      }
      const used = new Set([...found.values()].map(([first]) => first!.partition));
      assert.ok(used.size > 1, "the keys are spread");
    });

    await step(
      "PUTs of one connection go to one partition, and GET drains all partitions",
      async () => {
        const before = await client.offsets("orders");
        const writers = await Promise.all(clientPorts.map((port) => RawClient.connect(port)));
        for (const writer of writers) {
          for (let i = 0; i < 3; i++) assert.equal(await writer.ask(`PUT orders plain ${i}`), "OK");
          writer.close();
        }
        const after = await client.offsets("orders");
        const grown = after.map(({ lastStableOffset }, i) =>
          lastStableOffset - before[i]!.lastStableOffset
        ).filter((
          count,
        ) => count > 0);
        assert.ok(grown.every((count) => count % 3 === 0), grown.join());

        const expected = KEYS * ROUNDS + 3 * writers.length;
        const taken: string[] = [];
        const reader = await RawClient.connect(clientPorts[0]!);
        while (true) {
          const answer = await reader.ask("GET orders");
          if (answer === "EMPTY") break;
          taken.push(answer);
        }
        reader.close();
        assert.equal(taken.length, expected);
        for (const port of clientPorts) {
          assert.equal(await requestOnce(port, "GET orders"), "EMPTY");
        }
      },
    );

    await step("A group has an offset in each partition", async () => {
      const seen: string[] = [];
      for (const part of [30, 70]) {
        const ending = new AbortController();
        const until = seen.length + part;
        const options = { group: "billing", signal: ending.signal };
        for await (
          const { partition, offset } of client.tail("orders", {
            from: "earliest",
            autoCommit: true,
            ...options,
          })
        ) {
          seen.push(`${partition}/${offset}`);
          if (seen.length === until) ending.abort();
        }
      }
      assert.equal(new Set(seen).size, 100, "nothing came twice");
      await assert.rejects(
        client.commit("orders", 0, { group: "billing" }),
        PartitionRequiredError,
      );
      await client.http("DELETE /v1/groups/billing");
      assert.equal(
        (await client.offsets("orders/0", { group: "billing" }))[0]!.committedOffset,
        null,
      );
    });

    await step("Partitions can be added, and a topic deletion removes all of them", async () => {
      await client.alterTopic("orders", { partitions: PARTITIONS + 2 });
      assert.equal((await client.offsets("orders")).length, PARTITIONS + 2);
      await assert.rejects(client.alterTopic("orders", { partitions: 2 }));
      await client.http("DELETE /v1/topics/orders");
      for (const port of clientPorts) {
        assert.match(await requestOnce(port, "GET orders/1"), /^ERR unknown topic orders\/1/);
      }
    });
  });
});
