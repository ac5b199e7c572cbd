import assert from "node:assert/strict";
import { InvalidRequestError, PartialProduceError } from "../../../client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { clientCluster } from "./client_cluster.ts";

Deno.test("produceMany() sends JSON with any keys, and lookup() finds it", () =>
  clientCluster({ settings: "partitions=4 cleanup.policy=compact" }, async ({ client }) => {
    const keys = ["a", "..", "ü/?>>>???", "d"];
    await client.produceMany(
      "t",
      keys.map((key) => ({ key, value: { key }, headers: { from: "me" } })),
    );
    for (const key of keys) {
      const found = (await client.lookup("t", key))!;
      assert.deepEqual([found.keyText(), found.json(), found.header("from")], [key, { key }, "me"]);
    }
    for (const value of [new Map(), Promise.resolve(), new ArrayBuffer(1), NaN]) {
      await assert.rejects(
        client.produceMany("t", [{ key: "new", value: 1 }, { key: "a", value }]),
        InvalidRequestError,
      );
    }
    assert.equal(await client.lookup("t", "new"), null);
    const error = await client.produceMany("t", [{ key: "a", value: null }, "no key"]).catch((
      error,
    ) => error);
    assert.ok(error instanceof PartialProduceError);
    assert.deepEqual(error.results.map((each) => each instanceof Error), [false, true]);
    assert.equal(await client.lookup("t", "a"), null);
  }));

Deno.test("A worker waits for its topic and a delay, and its retry option undoes no change", () =>
  clientCluster({}, async ({ client, clock }) => {
    const errors: Error[] = [];
    const queue = client.queue("later", "q", {
      autoAccept: true,
      retry: { attempts: 2, backoffMs: 10 },
      onError: (error) => errors.push(error),
    });
    const failAll = async () => {
      for await (const job of queue) {
        await job.release();
        if (job.isLastAttempt) return job.attempt;
      }
    };
    const attempts = failAll();
    await sleep(clock, 3000);
    await client.createTopic("later");
    const startMs = clock.nowMs();
    await client.produce("later", { value: {}, delayMs: 5000 });
    assert.equal(await attempts, 2);
    assert.equal(Math.round((clock.nowMs() - startMs) / 1000), 5);
    await queue.alterRetry({ attempts: 4 });
    await client.produce("later", "again");
    assert.equal(await failAll(), 4);
    assert.match(
      errors.join("\n"),
      /^.*Waiting until topic later.*\n.*keeps share.delivery.count.limit=4.*$/,
    );
  }));
