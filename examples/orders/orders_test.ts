import assert from "node:assert/strict";
import { test } from "node:test";
import { WalrusClient } from "@walrus/walrus/client";
import { startWalrus } from "@walrus/walrus/testing";
import {
  acceptOrders,
  chargeOrders,
  createTopics,
  placeOrders,
  type Status,
  statusOf,
} from "./mod.ts";

test("An order is paid after a retry, and a declined one becomes a dead letter", async () => {
  await using node = await startWalrus();
  await using client = await WalrusClient.connect(node.address);
  await createTopics(client);
  const attempts: Record<string, number> = { herring: 0, iceberg: 0 };
  const loops = Promise.all([
    acceptOrders(client),
    chargeOrders(client, ({ item }) => {
      if (++attempts[item]! === 1 || item === "iceberg") throw new Error("card declined");
    }),
  ]);

  const iceberg = { id: "2", item: "iceberg", cents: 9_000_000 };
  await placeOrders(client, [{ id: "1", item: "herring", cents: 450 }, iceberg]);
  let open = 2;
  for await (const message of client.tail("status", { from: "earliest" })) {
    if (message.json<Status>().state !== "accepted" && --open === 0) break;
  }

  assert.deepEqual(attempts, { herring: 2, iceberg: 3 });
  assert.equal((await statusOf(client, "1"))?.state, "paid");
  assert.equal((await statusOf(client, "2"))?.state, "failed");
  const deadLetter = await client.queue("payments", "chargers").deadLetters({ waitMs: 60_000 })
    .next();
  assert.match(deadLetter.value!.reason, /card declined/);
  await client.close();
  await loops;
});
