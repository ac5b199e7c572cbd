/**
 * Tests how the web console explains and manages a topic, on three nodes with a bucket.
 */

import assert from "node:assert/strict";
import type { Page } from "../tools/playwright.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { TopicDetails } from "../../server/protocols/http/api.ts";
import { openTransaction, stepsOf, until, walrus, withCluster } from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

interface Scene {
  readonly client: WalrusClient;
  readonly page: Page;
  readonly port: number;
}

const details = ({ client }: Scene, name: string) =>
  client.http<TopicDetails>(`GET /v1/topics/${name}`);
const open = ({ page, port }: Scene, name: string) =>
  page.goto(`http://127.0.0.1:${port}/#/topics/${name}`);
const fact = (page: Page, text: RegExp) => page.locator("dl > div", { hasText: text }).waitFor();

/** Appends 50 orders from 2020 and 50 from 2022 to each of two partitions. */
async function createOrders({ client }: Scene, name: string): Promise<void> {
  await client.createTopic(name, { partitions: 2, settings: { "retention.ms": "-1" } });
  const orders = Array.from({ length: 200 }, (_, id) => ({
    partition: id % 2,
    timestamp: `${id < 100 ? 2020 : 2022}-06-01T00:00:00Z`,
    value: JSON.stringify({ id, total: id % 7 }),
  }));
  await client.http(`POST /v1/topics/${name}/messages`, orders);
}

const TASKS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "creates a compacted topic with two replicas": async (scene) => {
    const { client, page } = scene;
    await page.getByRole("button", { name: "New topic" }).click();
    await page.getByRole("dialog").getByLabel("Name").fill("prices");
    await page.getByLabel("Replicas").selectOption("2");
    await page.getByLabel("Cleanup policy").selectOption("compact");
    await assertUsable(page, "new-topic");
    await page.getByRole("button", { name: "Create" }).click();
    await fact(page, /Retention\s*compacted$/);
    await fact(page, /Replicas\s*2$/);
    await client.produce("prices", ["3.20", "3.50"].map((value) => ({ key: "tea", value })));
    await fact(page, /Rate\s*(?!0\/s)[<\d]/);
    await page.getByRole("button", { name: "at most 2" }).press("Enter");
    await page.getByText("Compaction removes a key's older values").waitFor();
    await assertUsable(page, "count-help");
    await page.keyboard.press("Escape");
  },

  "chooses, marks and resets settings, and changes the replicas": async (scene) => {
    const { page } = scene;
    const setting = (text: RegExp) => page.locator(".setting", { hasText: text });
    const save = () => page.getByRole("button", { name: "Save changes" }).click();
    await page.getByRole("link", { name: "Settings" }).click();
    await page.getByLabel("message.timestamp.type").selectOption("LogAppendTime");
    await page.getByLabel("replication.factor").selectOption("3");
    await page.getByLabel("compression.type").selectOption("zstd");
    await setting(/^message.timestamp.type\s*unsaved/).waitFor();
    await save();
    await setting(/^message.timestamp.type\s*changed/).waitFor();
    await fact(page, /Replicas\s*3$/);
    await page.getByText(/compression.type=zstd/).waitFor();
    await page.getByRole("button", { name: "Use default: CreateTime" }).click();
    await assertUsable(page, "settings");
    await page.getByLabel("replication.factor").selectOption("1");
    await save();
    await page.getByText("Only 1 replica of each message will remain.").waitFor();
    await page.getByRole("button", { name: "Change topic" }).click();
    await fact(page, /Replicas\s*1 \(only one copy\)$/);
    const { settings } = await details(scene, "prices");
    assert.ok(!settings.find(({ name }) => name === "message.timestamp.type")!.isOverridden);
  },

  "lists a topic's groups and queues, with their lag in it": async (scene) => {
    const { client, page } = scene;
    await createOrders(scene, "orders");
    const offsets = [{ partition: 0, offset: 90 }, { partition: 1, offset: 93 }];
    await client.http("POST /v1/groups/billing/offsets", { topic: "orders", offsets });
    for (const group of ["billing", "other"]) await client.commit("prices", 0, { group });
    await client.http("PUT /v1/topics/orders/queues/packers", { settings: {} });
    await client.http("PUT /v1/topics/prices/queues/others", { settings: {} });
    await open(scene, "orders");
    await page.getByRole("link", { name: "Consumers" }).click();
    await page.getByRole("row", { name: /^billing 17 0/ }).waitFor();
    await page.getByRole("row", { name: /^packers 200 0 0/ }).waitFor();
    assert.equal(await page.getByRole("row", { name: /other/ }).count(), 0);
    await assertUsable(page, "consumers");
  },

  "trims a topic by time, and empties it with the keyboard": async (scene) => {
    const { page } = scene;
    const trim = page.getByRole("button", { name: "Trim or empty" });
    await open(scene, "orders");
    await trim.click();
    await page.getByText("Before a time").click();
    await page.getByRole("dialog").getByLabel(/^Time/).fill("2021-01-01T00:00");
    await page.getByText("This deletes up to 100 messages.").waitFor();
    await page.getByText("walrus restore --topic").waitFor();
    await assertUsable(page, "trim");
    assert.equal((await details(scene, "orders")).messageCount, 200);
    await page.getByLabel("Type orders to confirm").fill("orders");
    await page.getByRole("button", { name: "Delete messages" }).click();
    await fact(page, /Messages\s*100$/);

    await trim.press("Enter");
    await page.getByText("This deletes up to 100 messages.").waitFor();
    await page.keyboard.type("orders\n");
    await fact(page, /Messages\s*0$/);
    await page.getByRole("row", { name: /total/ }).first().waitFor({ state: "detached" });
  },

  "keeps the messages that arrive after the preview of a trim": async (scene) => {
    const { client, page } = scene;
    await createOrders(scene, "busy");
    await open(scene, "busy");
    await fact(page, /Messages\s*200$/);
    await page.getByRole("button", { name: "Trim or empty" }).click();
    await page.getByText("This deletes up to 200 messages.").waitFor();
    await client.http("POST /v1/topics/busy/messages", [{ partition: 1, value: "late" }]);
    await page.keyboard.type("busy\n");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await fact(page, /Messages\s*1$/);
  },

  "doesn't empty a topic that was recreated while the dialog was open": async (scene) => {
    const { client, page } = scene;
    await createOrders(scene, "again");
    await open(scene, "again");
    await fact(page, /Messages\s*200$/);
    await page.getByRole("button", { name: "Trim or empty" }).click();
    await page.getByText("This deletes up to 200 messages.").waitFor();
    await client.http("DELETE /v1/topics/again");
    await createOrders(scene, "again");
    await page.keyboard.type("again\n");
    await page.getByRole("dialog").getByRole("alert").waitFor();
    assert.equal((await details(scene, "again")).messageCount, 200);
    await page.keyboard.press("Escape");
  },

  "says that a topic has only one copy, as check does": async (scene) => {
    const { client, page, port } = scene;
    await client.createTopic("lone", { replicationFactor: 1 });
    await page.goto(`http://127.0.0.1:${port}/#/topics`);
    await page.getByRole("row", { name: /lone.*one copy/ }).waitFor();
    await open(scene, "lone");
    await fact(page, /Replicas\s*1 \(only one copy\)$/);
    await assertUsable(page, "one-copy");
    await client.http("POST /v1/topics/orders/queues/packers/accept-loss");
    const { code, out } = await walrus([
      "cli",
      "--addr",
      `127.0.0.1:${port}`,
      "check",
      "--within",
      "120s",
    ]);
    assert.match(out, /NOTE .*lone: each message has only one copy[^]*: all live\n$/);
    assert.equal(code, 0);
  },

  "says that an open transaction hides messages": async (scene) => {
    const { client, page, port } = scene;
    await client.register("payments");
    await client.produce("payments", ["first"]);
    await openTransaction(port, { id: "stuck", topic: "payments" });
    await client.produce("payments", ["third", "fourth"]);
    await open(scene, "payments");
    await page.getByText("An open transaction hides 3 messages").waitFor();
    await assertUsable(page, "open-transaction");
    await page.getByRole("link", { name: "Show open transactions" }).click();
    await page.getByText("stuck", { exact: true }).waitFor();
  },

  "shows what is only in the bucket": async (scene) => {
    const { client, page } = scene;
    const settings = { "segment.ms": "1s", "local.retention.ms": "1s" };
    await client.createTopic("archive", { settings });
    await client.produce("archive", Array(100).fill("x".repeat(1000)));
    await until(
      "a segment is offloaded",
      async () => (await details(scene, "archive")).offloadedBytes > 0,
    );
    await open(scene, "archive");
    await fact(page, /Only in the bucket\s*10\d kB/i);
    await fact(page, /On disk\s*\d+ B/i);
  },
};

Deno.test({
  name: `The console explains and manages topics${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    inFolder((folder) => {
      const bucket = { WALRUS_BUCKET: `file://${folder}`, WALRUS_BACKUP_INTERVAL_MS: "1000" };
      return withCluster(bucket, ({ clientPorts }) =>
        withBrowser(async (browser) => {
          const port = clientPorts[0]!;
          const step = stepsOf(t);
          await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
          const page = await browser.open(`http://127.0.0.1:${port}/`);
          for (const [name, task] of Object.entries(TASKS)) {
            await step(name, () => task({ client, page, port }));
          }
          assert.deepEqual(browser.problems, []);
        }));
    }),
});
