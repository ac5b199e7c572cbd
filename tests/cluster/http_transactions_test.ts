import assert from "node:assert/strict";
import { InvalidRequestError, type Transaction, WalrusClient } from "../../client/mod.ts";
import type {
  Cluster,
  CommittedTransaction,
  NewTransaction,
  Problem,
  TransactionList,
} from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { openTransaction, stepsOf, until, withCluster } from "./mod.ts";

interface Answer {
  status: number;
  json: CommittedTransaction & Problem;
}

/** Sends a one-shot transaction, and retries while the node is unavailable. */
async function post(
  port: number,
  body: NewTransaction,
  headers: Record<string, string> = {},
): Promise<Answer> {
  let answer!: Answer;
  await until("a transaction is answered", async () => {
    const response = await fetch(`http://127.0.0.1:${port}/v1/transactions`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json", ...headers },
    });
    answer = { status: response.status, json: await response.json() };
    return answer.status !== 503;
  });
  return answer;
}

/** Returns the committed values of a partition. */
async function valuesOf(client: WalrusClient, partition: string): Promise<string[]> {
  const values: string[] = [];
  for (let offset = 0;;) {
    const { messages, nextOffset } = await client.fetch(partition, offset);
    if (nextOffset === offset) return values;
    values.push(...messages.map(({ value }) => new TextDecoder().decode(value!)));
    offset = nextOffset;
  }
}

/**
 * Waits until a partition has exactly these committed values. The response may precede the
 * transaction markers.
 */
function untilValues(client: WalrusClient, partition: string, values: string[]): Promise<void> {
  return until(`${partition} has ${values}`, async () => {
    assert.deepEqual(await valuesOf(client, partition), values);
    return true;
  });
}

function moving(name: string, from: number | null, to: number): NewTransaction["group"] {
  return { name, offsets: [{ topic: "orders", from, to }] };
}

Deno.test("HTTP and the TypeScript client write messages and commit offsets atomically", async (t) => {
  const step = stepsOf(t);
  await withCluster({}, async ({ clientPorts, cluster, nodes, restart }) => {
    const [one, two, three] = clientPorts as [number, number, number];
    await using client = await WalrusClient.connect(cluster.addresses, LONG_TIMEOUT);
    for (const topic of ["orders", "stock", "mail", "copies"]) await client.register(topic);
    await client.createTopic("invoices", { partitions: 2 });
    await client.createTopic("tiny", { settings: { "max.message.bytes": 200 } });
    await client.produce("orders", ["a", "b", "c"]);
    const first = {
      messages: [
        { topic: "invoices", partition: 1, value: "a1" },
        { topic: "stock", value: "a2" },
        { topic: "invoices", partition: 1, value: "a3" },
      ],
      group: moving("billing", null, 1),
    };
    const key = { "idempotency-key": "first" };
    const named = async (topic: string) => (
      { topic, topicId: (await client.offsets(topic))[0]!.topicId }
    );
    const appended = [
      { ...await named("invoices"), partition: 1, firstOffset: 0, count: 2 },
      { ...await named("stock"), partition: 0, firstOffset: 0, count: 1 },
    ];

    await step("One request writes to two topics, and commits a group's offset", async () => {
      assert.deepEqual(await post(one, first, key), { status: 200, json: { appended } });
      await untilValues(client, "invoices/1", ["a1", "a3"]);
      await untilValues(client, "stock", ["a2"]);
      assert.equal((await client.offsets("orders", { group: "billing" }))[0]!.committedOffset, 1);
    });

    await step("A request with a stale offset writes nothing, not even aborted data", async () => {
      const before = await client.offsets("stock");
      const { json, status } = await post(two, first);
      assert.deepEqual([status, json.code], [409, "offsetMismatch"]);
      assert.match(json.detail, /billing has committed offset 1 in orders/);
      assert.deepEqual(await client.offsets("stock"), before);
    });

    await step(
      "A retry returns the original response, even after all nodes were killed",
      async () => {
        await Promise.all(nodes.map((node) => node.kill()));
        await restart();
        assert.deepEqual(await post(three, first, key), { status: 200, json: { appended } });
        const { json, status } = await post(two, { messages: first.messages }, key);
        assert.deepEqual([status, json.code], [409, "idempotencyKeyReused"]);
        await untilValues(client, "stock", ["a2"]);
      },
    );

    await step(
      "If one partition rejects the write, no message or offset is committed",
      async () => {
        const messages = [
          { topic: "stock", value: "x" },
          { topic: "tiny", value: "x".repeat(500) },
        ];
        const { json, status } = await post(one, { messages, group: moving("billing", 1, 2) });
        assert.deepEqual([status, json.code], [413, "tooLarge"]);
        await client.put("stock", "behind");
        await untilValues(client, "stock", ["a2", "behind"]);
        assert.equal((await client.offsets("orders", { group: "billing" }))[0]!.committedOffset, 1);
      },
    );

    await step("Only one of several concurrent requests from the same offset commits", async () => {
      const answers = await Promise.all(
        [...clientPorts, ...clientPorts].map((port, i) =>
          post(port, {
            messages: [{ topic: "mail", value: `${i}` }],
            group: moving("billing", 1, 2),
          })
        ),
      );
      const statuses = answers.map(({ status }) => status);
      assert.deepEqual(statuses.toSorted(), [200, 409, 409, 409, 409, 409]);
      await untilValues(client, "mail", [`${statuses.indexOf(200)}`]);
    });

    await step("Concurrent requests with the same idempotency key are stored once", async () => {
      const before = await valuesOf(client, "mail");
      const body = { messages: [{ topic: "mail", value: "once" }] };
      const send = async (port: number): Promise<Answer> => {
        const answer = await post(port, body, { "idempotency-key": "race" });
        return answer.status === 504 ? await send(port) : answer;
      };
      const answers = await Promise.all(clientPorts.map(send));
      assert.equal(answers[0]!.status, 200);
      for (const answer of answers) assert.deepEqual(answer, answers[0]);
      await untilValues(client, "mail", [...before, "once"]);
    });

    await step("Invalid requests get descriptive errors", async () => {
      const twice = { topic: "orders", from: 2, to: 3 };
      const bad: [NewTransaction, number, RegExp][] = [
        [{}, 400, /requires messages, a group, or both/],
        [{ messages: [{ topic: "nowhere", value: "x" }] }, 404, /unknown topic nowhere/],
        [{ group: moving("billing", 2, 4) }, 410, /4 is beyond the high watermark 3/],
        [{ group: { name: "billing", offsets: [twice, twice] } }, 400, /duplicate partition/],
      ];
      for (const [body, status, detail] of bad) {
        const answer = await post(one, body);
        assert.equal(answer.status, status, answer.json.detail);
        assert.match(answer.json.detail, detail);
      }
    });

    await step("transaction() retries after a conflict with another client", async () => {
      const copy = async (transaction: Transaction) => {
        const [message] = await transaction.read("orders", { maxMessages: 1 });
        transaction.put("copies", { ...message!, timestampMs: 1234 });
        return message!.offset;
      };
      let runs = 0;
      const offset = await client.transaction(async (transaction) => {
        const offset = await copy(transaction);
        if (++runs === 1) await client.transaction(copy, { group: "copier" });
        return offset;
      }, { group: "copier" });
      assert.deepEqual({ offset, runs }, { offset: 1, runs: 2 });
      await untilValues(client, "copies", ["a", "b"]);
      assert.equal((await client.fetch("copies", 0)).messages[0]!.timestampMs, 1234);
    });

    await step("transaction() skips transaction markers, and waits for messages", async () => {
      const read = () =>
        client.transaction(async (transaction) => {
          const messages = await transaction.read("copies", { waitMs: 30_000 });
          return messages.map(({ value }) => new TextDecoder().decode(value!));
        }, { group: "reader" });
      assert.deepEqual(await read(), ["a", "b"]);
      assert.deepEqual((await Promise.all([read(), client.put("copies", "c")]))[0], ["c"]);
    });

    await step("transaction() writes nothing if its function throws", async () => {
      let kept!: Transaction;
      const failing = client.transaction((transaction) => {
        kept = transaction;
        kept.put("copies", "never");
        return transaction.read("orders");
      });
      await assert.rejects(failing, /requires a group/);
      assert.throws(() => kept.put("copies", "late"), InvalidRequestError);
      await untilValues(client, "copies", ["a", "b", "c"]);
    });

    await step("An open transaction is listed with the groups it blocks, and aborted", async () => {
      // `copier` still has a message to read, so the transaction doesn't block it yet.
      await client.http("POST /v1/groups/billing/reset", { topic: "orders", to: "latest" });
      const producerId = await openTransaction(one, { id: "slow", topic: "orders" });
      await client.put("orders", "d");
      const { transactions } = await client.http<TransactionList>("GET /v1/transactions");
      const waiting = [
        {
          partition: "orders",
          lastStableOffset: 3,
          messageCount: 2,
          groups: ["billing"],
          queues: [],
        },
      ];
      assert.deepEqual(
        transactions.map((
          { transactionalId, producerId, state, waiting },
        ) => [transactionalId, producerId, state, waiting]),
        [["slow", `${producerId}`, "open", waiting]],
      );
      await until("check names it", async () => {
        const { problems } = await client.http<Cluster>("GET /v1/cluster");
        return problems.some(({ text }) => /slow .* consumers of orders .*billing/.test(text));
      });
      await client.http(`DELETE /v1/transactions/${producerId}`);
      await untilValues(client, "orders", ["a", "b", "c", "d"]);
      await assert.rejects(client.http(`DELETE /v1/transactions/${producerId}`), /no open trans/);
    });
  });
});
