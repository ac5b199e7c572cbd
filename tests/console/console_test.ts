/// <reference lib="dom" />

/**
 * Tests everyday tasks in the web console, with a real browser and a real cluster.
 */

import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { Topic } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import {
  openTransaction,
  pause,
  type RunningCluster,
  stepsOf,
  withCluster,
} from "../cluster/mod.ts";
import { BROWSER_PATH, faultsOf, type TestBrowser, WHY_SKIPPED, withBrowser } from "./browser.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { usersBy } from "../helpers/users.ts";

const ORDERS = 1000;
const PAGES = [
  "topics",
  "topics/orders",
  "topics/orders/partitions",
  "topics/orders/settings",
  "groups",
  "groups/billing",
  "queues",
  "queues/orders/packers",
  "transactions",
  "cluster",
  "users",
] as const;

Deno.test({
  name: `The console displays and manages a cluster${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    withCluster({}, (running) => withBrowser((browser) => useConsole(t, running, browser))),
});

Deno.test({
  name: `The console reports the backup's lag and problems${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: () =>
    inFolder((folder) => {
      const bucket = {
        WALRUS_BUCKET: `file://${folder}/nas`,
        WALRUS_BACKUP_INTERVAL_MS: "1000",
        WALRUS_BOOTSTRAP: "empty",
      };
      return withCluster(bucket, ({ clientPorts: [port] }) =>
        withBrowser(async (browser) => {
          const page = await browser.open(`http://127.0.0.1:${port}/`);
          await page.getByRole("link", { name: "Cluster" }).click();
          await page.locator("#main").getByText(
            /cannot access the bucket: directory .* does not exist/,
          )
            .waitFor();
          await Deno.mkdir(`${folder}/nas`);
          await page.locator(".problems", { hasText: /bucket|backup/ }).waitFor({
            state: "detached",
          });
          await page.getByText(/^Backup in file:.*nas: \d+ s behind$/).waitFor();
          await page.getByText("all segments have local replicas").waitFor();
        }), { nodes: 1 });
    }),
});

Deno.test({
  name: `The console adds the first user with its rights, and stays logged in${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: () =>
    inFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/password`, "sesame");
      const environment = { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password` };
      await withCluster(environment, ({ clientPorts: [port] }) =>
        withBrowser(async (browser) => {
          const page = await browser.open(`http://127.0.0.1:${port}/#/users`);
          const dialog = page.getByRole("dialog");
          await page.getByLabel("Password", { exact: true }).fill("sesame");
          await page.keyboard.press("Enter");
          await page.getByRole("button", { name: "Grant access" }).click();
          await dialog.getByLabel("Name").fill("root");
          await dialog.getByLabel("ACLs").selectOption("Superuser");
          await dialog.getByLabel("Password").fill("secret");
          await dialog.getByRole("button", { name: "Grant" }).click();
          await page.getByRole("button", { name: "Revoke: alter the cluster" }).waitFor();
          await page.reload();
          await page.getByRole("button", { name: "Revoke: alter the cluster" }).waitFor();
        }), { nodes: 1, access: { password: "sesame" } });
    }),
});

Deno.test({
  name: `The console asks before a setting deletes messages${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: () =>
    withCluster({}, ({ clientPorts: [port] }) =>
      withBrowser(async (browser) => {
        await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
        await client.register("orders");
        await client.produce("orders", Array(ORDERS).fill("order"));
        const retentionMs = async () =>
          (await client.http<Topic>("GET /v1/topics/orders")).retention.ms;
        const page = await browser.open(`http://127.0.0.1:${port}/#/topics/orders/settings`);
        const field = page.getByLabel("retention.ms", { exact: true });
        const dialog = page.getByRole("dialog");

        await field.fill("9d");
        await page.getByText("9 days").waitFor();
        // A poll that began before the save must not bring the old value back.
        const polled = Promise.withResolvers<void>();
        await page.route(/topics\/orders$/, async (route) => {
          const response = await route.fetch();
          polled.resolve();
          await page.waitForResponse((each) =>
            each.url() === response.url() && each.request().method() === "PATCH"
          );
          await pause(500);
          await route.fulfill({ response });
        }, { times: 1 });
        await polled.promise;
        await field.press("Enter");
        await page.getByText("Saved.").waitFor();
        assert.equal(await field.inputValue(), `${9 * 86_400_000}`);

        await field.fill("7");
        await field.press("Enter");
        await dialog.getByText("The new settings delete up to 1,000 messages.").waitFor();
        await dialog.getByText("9 days → 7 ms").waitFor();
        await page.keyboard.press("Enter");
        await dialog.waitFor({ state: "detached" });
        assert.equal(await retentionMs(), 9 * 86_400_000);

        await field.press("Enter");
        await dialog.getByRole("button", { name: "Change topic" }).click();
        await page.getByText("Saved.").waitFor();
        assert.equal(await retentionMs(), 7);
        assert.deepEqual(browser.problems, []);
      }), { nodes: 1 }),
});

async function useConsole(
  t: Deno.TestContext,
  { clientPorts, nodes }: RunningCluster,
  browser: TestBrowser,
): Promise<void> {
  const step = stepsOf(t);
  const address = `http://127.0.0.1:${clientPorts[0]}/`;
  const client = await WalrusClient.connect(`127.0.0.1:${clientPorts[0]}`, LONG_TIMEOUT);
  const page = await browser.open(address);
  const dialog = page.getByRole("dialog");
  const row = (text: string | RegExp) => page.getByRole("row").filter({ hasText: text });

  await step("creates a topic and sends a message", async () => {
    await page.getByRole("button", { name: "New topic" }).click();
    await dialog.getByLabel("Name").fill("orders");
    await dialog.getByRole("button", { name: "Create" }).click();
    await page.getByRole("button", { name: "Send a message" }).click();
    await dialog.getByLabel("Key").fill("customer-1");
    await dialog.getByLabel("Value").fill('{"id":"first","total":12}');
    await dialog.getByRole("button", { name: "Send" }).click();
    await page.getByText("Stored in partition 0 at offset 0").waitFor();
    await dialog.getByRole("button", { name: "Done" }).click();
    await row("first").click();
    await page.getByRole("complementary").getByText("customer-1").waitFor();
  });

  await step("shows a compacted topic as a table that follows its messages", async () => {
    await client.createTopic("prices", { settings: { "cleanup.policy": "compact" } });
    const set = (key: string, value: string | null) =>
      client.http("POST /v1/topics/prices/messages", { key, value });
    for (const [key, value] of [["tea", "3.20"], ["milk", "1.10"], ["tea", "3.50"]]) {
      await set(key!, value!);
    }
    const before = page.url();
    await page.goto(`${address}#/topics/prices`);
    await page.getByRole("link", { name: "Keys" }).click();
    await page.getByLabel("Find a key").fill("te");
    await row("milk").waitFor({ state: "detached" });
    await row(/tea.*3\.50/).waitFor();
    await set("tea", null);
    await page.getByText("No keys match “te”").waitFor();
    await client.http("DELETE /v1/topics/prices");
    await page.goto(before);
  });

  await step("finds a message by a field, and another one by its text", async () => {
    const orders = Array.from({ length: ORDERS }, (_, id) => JSON.stringify({ id, total: id % 7 }));
    await client.produce("orders", orders);
    await page.getByRole("button", { name: "JSON field" }).click();
    await dialog.getByLabel("Field").fill("id");
    await dialog.getByLabel("Value").fill("417");
    await page.keyboard.press("Enter");
    await row(/418.*id.*417/).waitFor();
    assert.equal(await page.getByRole("row").count(), 2, "the head, and the message");
    await page.getByRole("button", { name: "id=417" }).click();
    await page.getByLabel("Search keys, values and headers").fill("FIRST");
    await row("first").waitFor();
    await page.getByText("1 found in").waitFor();
    await page.getByLabel("Search keys, values and headers").fill("");
  });

  await step("follows new messages", async () => {
    await page.getByRole("button", { name: "Live" }).click();
    await client.put("orders", "fresh from the oven");
    await row("fresh from the oven").waitFor();
    await page.getByRole("button", { name: "Send a message" }).click();
    await dialog.getByLabel("Value").fill("sent while live");
    await dialog.getByRole("button", { name: "Send" }).click();
    await page.getByText("Stored in partition 0").waitFor();
    await dialog.getByRole("button", { name: "Done" }).click();
    await client.put("orders", "behind it");
    await row("behind it").waitFor();
    assert.equal(await row("sent while live").count(), 1);
    const hide = (isHidden: boolean) =>
      page.evaluate((value) => {
        Object.defineProperty(document, "hidden", { configurable: true, value });
        document.dispatchEvent(new Event("visibilitychange"));
      }, isHidden);
    await hide(true);
    await client.put("orders", "last");
    const connected = page.waitForRequest(/messages\/live/);
    await hide(false);
    await connected;
    await row("last").waitFor();
    await page.getByText(/20[1-9] messages shown/).waitFor();
    // After the tab was hidden for a long time, the stream restarts, even if the network is still
    // down.
    await hide(true);
    await page.evaluate(() => {
      const { now } = Date;
      Date.now = () => now() + 3_600_000;
    });
    await page.route(/messages\?/, (route) => route.abort(), { times: 1 });
    await hide(false);
    await page.getByText("200 messages shown").waitFor();
    await page.goto(`${address}#/topics/orders?from=0&live=1`);
    await page.reload();
    await row("last").waitFor();
    await page.getByText("200 messages shown").waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
  });

  await step(
    "shows large and deeply nested JSON, and resends a message without a value",
    async () => {
      await client.register("odd");
      const deep = "[".repeat(9000) + "]".repeat(9000);
      const matrix = Array.from({ length: 500 }, () => new Array(500).fill(7));
      const messages = [
        { value: `{"id":${deep}}` },
        { value: null, key: "gone" },
        { value: JSON.stringify(matrix) },
        { value: "long ".repeat(100_000) },
        {
          value: JSON.stringify({ ...matrix[0]!.slice(0, 10), items: matrix.map(() => [1, 2, 3]) }),
        },
      ];
      await append(`${address}v1/topics/odd/messages`, messages);
      await page.goto(`${address}#/topics/odd`);
      await row('{"id"').click();
      await page.getByRole("complementary").getByText("[[[").waitFor();
      await row("[[7").click();
      await page.getByText("… 480 more").first().waitFor();
      await row("long long").click();
      await page.getByText("… 400,000 more characters").waitFor();
      await row("items").click();
      await page.getByRole("complementary").getByText("items:").waitFor();
      assert.equal(await page.getByText(/… .* more/).count(), 0, "all is shown if it isn't much");
      await row("no value").click();
      await page.getByRole("button", { name: "Resend" }).click();
      await dialog.getByRole("button", { name: "Send" }).click();
      await page.getByText("at offset 5").waitFor();
      await dialog.getByRole("button", { name: "Done" }).click();
      await row("no value").nth(1).waitFor();
    },
  );

  await step("can be used with the keyboard", async () => {
    await page.goto(`${address}#/topics/orders`);
    await page.getByText("Skip to content").press("Enter");
    await page.locator("main:focus").waitFor();
    await row("last").waitFor();
    const search = page.getByLabel("Search keys, values and headers");
    await search.pressSequentially("sent ");
    await page.waitForURL(/filter=sent$/);
    await search.pressSequentially("while");
    await page.waitForURL(/filter=sent\+while$/);
    await row("sent while live").waitFor();
    await search.fill("");
    await page.getByLabel("Start position", { exact: true }).selectOption("From timestamp");
    const time = page.getByLabel("Start time");
    for (const day of ["01312024", "12252025"]) {
      await time.blur();
      await time.pressSequentially(`${day}101500AM`);
    }
    assert.match(await time.inputValue(), /^2025-12-25T10:15/);
    assert.match(page.url(), /from=2025-12-2/);
    await page.getByLabel("Start position", { exact: true }).selectOption("Newest");
  });

  await step("fits on a phone", async () => {
    const phone = await browser.open(`${address}#/topics/odd`, { width: 375 });
    await phone.getByRole("button", { name: "Send a message" }).click();
    await phone.getByRole("button", { name: "Add a header" }).click();
    const form = phone.getByRole("dialog");
    assert.ok(await form.evaluate((element) => element.scrollWidth <= element.clientWidth));
    await phone.close();
  });

  await step("prompts for a partition if a topic has too many", async () => {
    await client.createTopic("wide", { partitions: 101 });
    await page.goto(`${address}#/topics/wide`);
    await page.getByText("Choose a partition").waitFor();
    await page.getByLabel("Partition", { exact: true }).selectOption("Partition 100");
    await page.getByText("No messages here").waitFor();
    await fetch(`${address}v1/topics/wide`, { method: "DELETE" });
  });

  await step("resets a group's offsets after a preview", async () => {
    await client.commit("orders", 1000, { group: "billing" });
    await page.getByRole("link", { name: "Groups" }).click();
    await row(/billing\s*5/).getByRole("link").click();
    await page.getByRole("button", { name: "Reset…" }).click();
    await page.getByText("replays up to 1,000 messages.").waitFor();
    await page.getByRole("button", { name: "Reset offsets" }).click();
    await dialog.waitFor({ state: "detached" });
    assert.equal((await client.offsets("orders", { group: "billing" }))[0]!.committedOffset, 0);
  });

  await step("shows an open transaction and the groups that it blocks", async () => {
    await page.getByRole("link", { name: "Transactions" }).click();
    await page.getByText("No open transactions").waitFor();
    await openTransaction(clientPorts[0]!, { id: "importer", topic: "orders" });
    await row(/importer.*orders\/0 · 1 unstable message\s*Abort/).waitFor();
    await client.commit("orders", 1005, { group: "billing" });
    await row(/importer.*orders\/0 · 1 unstable message, blocking billing/).waitFor();
  });

  await step("redrives a dead letter, releases a job, and dead-letters another", async () => {
    const post = async (action: string, body: object) => {
      const url = `http://127.0.0.1:${clientPorts[0]}/v1/topics/orders/queues/packers/${action}`;
      const headers = { "content-type": "application/json" };
      return await (await fetch(url, { method: "POST", headers, body: JSON.stringify(body) }))
        .json();
    };
    const { jobs } = await post("acquire?waitMs=5000", {});
    await post("reject", { receipts: [jobs[0].receipt] });
    await page.getByRole("link", { name: "Queues", exact: true }).click();
    const button = row("packers").getByRole("button", { name: "Redrive…" });
    await button.click();
    await dialog.getByRole("button", { name: "Redrive all" }).click();
    await button.waitFor({ state: "detached" });
    await post("acquire?waitMs=5000&worker=Ada", {});
    await page.getByRole("link", { name: "packers" }).click();
    await row("acquired by Ada").getByRole("button", { name: "Release…" }).click();
    await dialog.getByRole("button", { name: "Release message" }).click();
    await row("Ada").first().waitFor({ state: "detached" });
    await row("available").getByRole("button", { name: "Reject…" }).first().click();
    await dialog.getByRole("button", { name: "Reject message" }).click();
    await page.getByRole("navigation").getByRole("link", { name: "Queues", exact: true }).click();
    await button.waitFor();
    await page.getByRole("link", { name: "packers" }).click();
    await page.getByRole("heading", { name: "Dead letters" }).waitFor();
    await row("rejected by an operator").getByRole("button", { name: "Redrive…" }).click();
    await dialog.getByRole("button", { name: "Redrive message" }).click();
    await page.getByRole("heading", { name: "Dead letters" }).waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Purge…" }).click();
    await dialog.getByRole("button", { name: "Purge queue" }).click();
    await page.getByRole("button", { name: "Reject…" }).first().waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Seek…" }).click();
    await dialog.getByRole("button", { name: "Seek queue" }).click();
    await page.getByRole("button", { name: "Reject…" }).first().waitFor();
    // Later steps expect only one topic with "orders" in its name.
    const letters = `http://127.0.0.1:${clientPorts[0]}/v1/topics/dlq.orders.packers`;
    assert.equal((await fetch(letters, { method: "DELETE" })).status, 204);
    await page.getByRole("link", { name: "Transactions", exact: true }).click();
  });

  await step("passes the accessibility checks", async () => {
    const found: string[] = [];
    for (const colorScheme of ["light", "dark"] as const) {
      const other = await browser.open(address, { colorScheme });
      for (const place of PAGES) {
        await other.goto(`${address}#/${place}`);
        await other.getByRole("heading", { level: 1 }).waitFor();
        await other.waitForLoadState("networkidle");
        // The loading notice fades in, so its contrast is briefly too low.
        await other.locator(".notice.loading").first().waitFor({ state: "detached" });
        found.push(...(await faultsOf(other)).map((fault) => `${colorScheme} ${place}: ${fault}`));
      }
      await other.close();
    }
    assert.deepEqual(found, []);
  });

  await step("aborts the transaction", async () => {
    await row("importer").getByRole("button", { name: "Abort…" }).click();
    await dialog.getByRole("button", { name: "Abort transaction" }).click();
    await page.getByText("No open transactions").waitFor();
  });

  await step("reports which node is down, and links to others if it served the page", async () => {
    await nodes[2]!.kill();
    await page.getByRole("navigation").getByText("Node 3").waitFor();
    await nodes[2]!.start();
    // The test host itself may be short of disk space.
    await page.getByRole("navigation").getByText(/^Healthy$|of free disk space$/).waitFor();
    await nodes[0]!.kill();
    await page.getByRole("alert").getByRole("link", { name: "node 2" }).click();
    await page.getByRole("navigation").getByText("Node 1").waitFor();
  });

  await step("requires a login once users exist, and reports denied actions", async () => {
    const { clientAddress, options: { dataDir } } = nodes[1]!;
    await using owner = await WalrusClient.connect(clientAddress, {
      ...LONG_TIMEOUT,
      password: readOwnerToken(dataDir),
    });
    await usersBy(owner).setPassword("carol", "sesame");
    const topics = { resource: "topic", name: "*" } as const;
    await usersBy(owner).grant("carol", [{ operation: "read", ...topics }]);
    await page.getByLabel("User").fill("carol");
    await page.getByLabel("Password", { exact: true }).fill("sesame");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("button", { name: "carol" }).waitFor();
    await page.evaluate(() => location.hash = "#/users");
    await page.getByText("You are not authorized to view this page").waitFor();
    await page.getByRole("link", { name: "Groups" }).click();
    await page.getByText("You don't have access to any groups").waitFor();
    await page.getByRole("link", { name: "Topics", exact: true }).click();
    await row("orders").getByRole("link").click();
    await page.getByText("Offset", { exact: true }).waitFor();
    await usersBy(owner).revoke("carol", [{ operation: "read", ...topics }]);
    await page.getByText("You are not authorized to view this page").waitFor();
    const cluster = { resource: "cluster", name: "" } as const;
    await usersBy(owner).grant("carol", [{ operation: "alter", ...cluster }]);
  });

  await step("creates a user, and grants and revokes its ACLs", async () => {
    await page.reload();
    await page.getByRole("link", { name: "Users" }).click();
    await page.getByRole("button", { name: "Grant access" }).click();
    await dialog.getByLabel("Name").fill("billing");
    await dialog.getByLabel("Password").fill("secret");
    await dialog.getByLabel("ACLs").selectOption("Read all topics");
    await dialog.getByRole("button", { name: "Grant" }).click();
    await row("all groups").waitFor();
    await page.getByLabel("Operation").selectOption("write");
    await page.getByLabel("Name").fill("orders");
    await page.getByRole("button", { name: "Grant" }).click();
    await row("topic orders").waitFor();
    await page.getByRole("button", { name: "Revoke: read all topics" }).click();
    await page.getByRole("button", { name: "Revoke", exact: true }).click();
    await row("all topics").waitFor({ state: "detached" });
    await page.getByLabel("Operation").selectOption("all");
    await page.getByLabel("Name").fill("orders");
    await page.getByRole("button", { name: "Grant" }).click();
    const revokeAll = page.getByRole("button", { name: "Revoke: all topic orders" });
    await revokeAll.waitFor();
    await page.getByRole("button", { name: "Revoke: write topic orders" }).click();
    await page.getByRole("button", { name: "Revoke", exact: true }).click();
    await page.getByText("nothing was revoked").waitFor();
    await page.keyboard.press("Escape");
    await revokeAll.click();
    await page.getByRole("button", { name: "Revoke", exact: true }).click();
    await revokeAll.waitFor({ state: "detached" });
  });

  await step("doesn't overwrite an existing user when creating one with its name", async () => {
    await page.getByRole("link", { name: "Users" }).first().click();
    await page.getByRole("button", { name: "Grant access" }).click();
    await dialog.getByLabel("Name").fill("billing");
    await dialog.getByLabel("Password").fill("another one");
    await dialog.getByLabel("ACLs").selectOption("None");
    await dialog.getByRole("button", { name: "Grant" }).click();
    await dialog.getByText("user billing already exists").waitFor();
    await dialog.getByRole("button", { name: "Cancel" }).click();
  });

  await step("offers a login when anonymous reads are allowed", async () => {
    const { clientAddress, options: { dataDir } } = nodes[1]!;
    await using owner = await WalrusClient.connect(clientAddress, {
      ...LONG_TIMEOUT,
      password: readOwnerToken(dataDir),
    });
    const topics = { resource: "topic", name: "*" } as const;
    await usersBy(owner).grant("anonymous", [{ operation: "read", ...topics }]);
    await page.getByRole("button", { name: "carol" }).click();
    await page.getByRole("link", { name: "Topics", exact: true }).click();
    await row("orders").waitFor();
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByLabel("User").fill("carol");
    await page.getByLabel("Password", { exact: true }).fill("sesame");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("button", { name: "carol" }).waitFor();
    await usersBy(owner).setPassword("carol", "another");
    await page.getByText("Your session has ended").waitFor();
    await page.getByRole("button", { name: "Continue without a login" }).click();
    await row("orders").waitFor();
  });

  assert.deepEqual(browser.problems, []);
  await client.close();
}

async function append(address: string, messages: readonly object[]): Promise<void> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(address, {
    method: "POST",
    headers,
    body: JSON.stringify(messages),
  });
  assert.equal(response.status, 200, await response.text());
}
