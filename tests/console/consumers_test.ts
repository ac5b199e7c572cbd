/**
 * Tests how the web console explains lag and manages queues, on three nodes with librdkafka
 * consumers.
 */

import assert from "node:assert/strict";
import type { Page } from "../tools/playwright.ts";
import { WalrusClient } from "../../client/mod.ts";
import type {
  GroupDetails,
  GroupPage,
  Jobs,
  QueueDetails,
  QueueHistory,
  Trend,
} from "../../server/protocols/http/api.ts";
import {
  clientSource,
  openTransaction,
  type Program,
  PYTHON,
  startProgram,
  stepsOf,
  until,
  whyNoClient,
  withCluster,
} from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

interface Scene {
  readonly client: WalrusClient;
  readonly page: Page;
  readonly ports: readonly number[];
  /** The running consumers, by client id. */
  readonly consumers: Map<string, Program>;
}

const QUEUE = "/v1/topics/emails/queues/senders";
const open = ({ page, ports }: Scene, path: string) =>
  page.goto(`http://127.0.0.1:${ports[0]}/#/${path}`);
const groupOf = ({ client }: Scene, name: string) =>
  client.http<GroupDetails>(`GET /v1/groups/${name}`);
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const row = (page: Page, name: RegExp) => page.getByRole("row", { name }).first();

/** Starts a consumer. Its group is the first part of its id. */
function consume(
  { consumers, ports }: Scene,
  id: string,
  { protocol = "classic", topic = "orders" } = {},
): void {
  const args = [`127.0.0.1:${ports[0]}`, id.split("-")[0]!, topic, id, protocol];
  consumers.set(id, startProgram([PYTHON, clientSource("stuck_consumer.py"), ...args], () => {}));
}

async function rejectJobs({ client }: Scene, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const { jobs } = await client.http<Jobs>(`POST ${QUEUE}/acquire?waitMs=30000`);
    await client.http(`POST ${QUEUE}/reject`, {
      receipts: [jobs[0]!.receipt],
      reason: "mailbox full",
    });
  }
  await expectDeadLetters(client, count);
}

const expectDeadLetters = (client: WalrusClient, count: number) =>
  until(
    `the queue has ${count} dead letters`,
    async () => (await client.http<QueueDetails>(`GET ${QUEUE}`)).deadLetters === count,
  );

const TASKS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  // The incidents start first, because a consumer counts as stuck only after more than a minute.
  "lists the members with their partitions": async (scene) => {
    const { client, page, ports } = scene;
    await client.createTopic("orders", { partitions: 2 });
    for (const topic of ["payments", "refunds"]) {
      await client.register(topic);
      await client.http("POST /v1/transactions", { messages: [{ topic, value: "first" }] });
    }
    await openTransaction(ports[0]!, { id: "importer", topic: "payments" });
    consume(scene, "ledger-1", { topic: "payments", protocol: "consumer" });
    consume(scene, "support-1", { topic: "refunds" });
    for (const id of ["billing-1", "billing-2"]) consume(scene, id);
    await open(scene, "groups/billing");
    await row(page, /^billing-2 \S+ orders\/1 0/).waitFor();
    const timestamp = new Date(Date.now() - 3 * 3_600_000).toISOString();
    const orders = Array.from(
      { length: 2000 },
      (_, id) => ({ partition: id % 2, timestamp, value: id === 81 ? "poison" : `order ${id}` }),
    );
    await client.http("POST /v1/topics/orders/messages", orders);
    await row(page, /^orders\/1 960 3 h.* billing-2 40 1,000/).waitFor();
  },

  "counts the lag of a partition without a commit": async (scene) => {
    const { client, page } = scene;
    await client.http("POST /v1/groups/audit/offsets", {
      topic: "orders",
      offsets: [{ partition: 0, offset: 900 }],
    });
    await open(scene, "groups");
    await row(page, /^audit 1,100/).getByRole("link").click();
    await page.getByText("includes 1,000 messages in 1 partition without a committed").waitFor();
    await row(page, /^orders\/1 1,000 3 h/).waitFor();
    await assertUsable(page, "no-commit");
  },

  "creates and configures a queue": async (scene) => {
    const { client, page } = scene;
    await client.register("emails");
    await client.http("PUT /v1/topics/refunds/queues/senders", { settings: {} });
    await open(scene, "queues");
    await button(page, "New queue").press("Enter");
    await page.getByLabel(/^Topic/).fill("refunds");
    await page.getByLabel("Name").fill("senders");
    await page.getByLabel("Lease").fill("2m");
    await page.keyboard.press("Enter");
    await page.getByText("refunds already has a queue senders").waitFor();
    await page.getByLabel(/^Topic/).fill("emails");
    await page.getByText("also apply to queue senders of refunds").waitFor();
    await assertUsable(page, "new-queue");
    await button(page, "Create").click();
    await page.getByText("No pending jobs").waitFor();
    await page.getByRole("link", { name: "Settings" }).click();
    await page.getByLabel("share.delivery.count.limit").fill("3");
    await button(page, "Save changes").click();
    await page.getByText("Saved. The").waitFor();
    await assertUsable(page, "queue-settings");
    const { leaseMs, maxAttempts } = await client.http<Jobs>(`POST ${QUEUE}/acquire`);
    assert.deepEqual([leaseMs, maxAttempts], [120_000, 3]);
    await client.produce("emails", ["to Ada", "to Bo", "to Cy", "to Di"]);
    await rejectJobs(scene, 3);
    await open(scene, "queues");
    await page.getByLabel("Find a queue").fill("emails");
    await row(page, /refunds/).waitFor({ state: "detached" });
    await assertUsable(page, "queues");
  },

  "names a silent consumer, and links to its message": async (scene) => {
    const { page } = scene;
    await open(scene, "groups/billing");
    await page.getByText(/billing-2 at \S+ has committed nothing in orders\/1/).waitFor();
    // It may still be working on a batch of its backlog.
    assert.equal(await page.getByRole("alert").count(), 0);
    await page.reload();
    await row(page, /billing-1 at \S+ Joined/).waitFor();
    await assertUsable(page, "stuck-consumer");
    await page.getByRole("link", { name: "Show the message" }).press("Enter");
    await page.getByRole("complementary", { name: "Message" }).getByText("poison").waitFor();
  },

  "doesn't blame a consumer that lags only by a transaction marker": async (scene) => {
    const { causes, lag } = await groupOf(scene, "support");
    assert.deepEqual({ causes, lag }, { causes: [], lag: 1 });
  },

  "names the transaction that blocks a group": async (scene) => {
    const { page } = scene;
    await open(scene, "groups/ledger");
    await page.getByRole("link", { name: "Show transaction importer" }).waitFor();
    assert.match(await page.getByRole("alert").innerText(), /open for .* of payments\/0/);
    await row(page, /ledger-1 at \S+ Joined/).waitFor();
    await assertUsable(page, "blocked-group");
  },

  "gets the trends from any node": async ({ ports }) => {
    for (const port of ports) {
      const get = async <T>(path: string): Promise<T> =>
        await (await fetch(`http://127.0.0.1:${port}${path}`)).json();
      assert.deepEqual((await get<Trend>("/v1/groups/billing/history")).values.slice(-2), [
        960,
        960,
      ]);
      assert.equal(
        (await get<GroupPage>("/v1/groups?trend=true")).groups[0]!.trend!.values.at(-1),
        1100,
      );
      assert.equal((await get<QueueHistory>(`${QUEUE}/history`)).deadLetters.values.at(-1), 3);
    }
  },

  "names a group without members, and skips a message": async (scene) => {
    const { consumers, page } = scene;
    for (const id of ["billing-1", "billing-2"]) await consumers.get(id)!.kill("SIGTERM");
    await open(scene, "groups");
    await row(page, /^billing\s*no members/).waitFor();
    await assertUsable(page, "groups");
    await page.getByRole("link", { name: "billing" }).click();
    await page.getByText("The group has no members, so nothing").waitFor();
    await row(page, /billing-2 at \S+ Left/).waitFor();
    await button(page, "Reset…").click();
    await page.getByLabel(/^Partition/).selectOption("1");
    await page.getByText("Shift by").click();
    await page.getByLabel(/^Messages/).fill("1");
    await page.getByText("This skips up to 1 message").waitFor();
    await assertUsable(page, "shift");
    await page.keyboard.press("Enter");
    await row(page, /^orders\/1 959/).waitFor();
    consume(scene, "billing-1");
    await page.getByText("1 member · lag 0").waitFor();
  },

  "offers no redrive for a forged dead letter in another topic": async (scene) => {
    const { client, page } = scene;
    const headers = Object.entries({ group: "senders", topic: "emails" })
      .map(([key, value]) => ({ name: `__dlq.errors.${key}`, value }));
    await client.register("dlq.forged");
    await client.http("POST /v1/topics/dlq.forged/messages", [{ value: "x", headers }]);
    const details = page.waitForResponse((response) => response.url().endsWith(QUEUE));
    await open(scene, "topics/dlq.forged?partition=0&from=0&open=1");
    assert.equal((await (await details).json()).deadLetters, 3);
    await page.getByText("dead-letter topic of queue").waitFor();
    await assertUsable(page, "forged-dead-letter");
    assert.equal(await button(page, "Redrive all…").count(), 0);
  },

  "redrives all dead letters from the queue's page": async (scene) => {
    const { client, page } = scene;
    await open(scene, "queues/emails/senders");
    await row(page, /mailbox full/).waitFor();
    await assertUsable(page, "queue");
    await button(page, "Redrive all…").click();
    await button(page, "Redrive all").click();
    await expectDeadLetters(client, 0);
  },

  "redrives one dead letter, and then all, from their topic": async (scene) => {
    const { client, page } = scene;
    await rejectJobs(scene, 3);
    await page.reload();
    await row(page, /mailbox full/).getByRole("link").click();
    await page.getByText("A dead letter of queue").waitFor();
    assert.equal(await button(page, "Resend").count(), 0);
    await assertUsable(page, "dead-letter");
    await button(page, "Redrive…").click();
    await button(page, "Redrive message").click();
    await page.getByText("Already redriven").waitFor();
    await expectDeadLetters(client, 2);
    await button(page, "Redrive all…").click();
    await button(page, "Redrive all").click();
    await expectDeadLetters(client, 0);
    assert.equal((await client.http<QueueDetails>(`GET ${QUEUE}`)).available, 4);
  },
};

const whyNoPython = await whyNoClient("python");

const SKIP_NOTE = whyNoPython ? ` (skipped: ${whyNoPython})` : WHY_SKIPPED;
Deno.test({
  name: `The console explains lag, and manages queues${SKIP_NOTE}`,
  ignore: BROWSER_PATH === null || whyNoPython !== null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    withCluster({}, ({ clientPorts: ports }) =>
      withBrowser(async (browser) => {
        const step = stepsOf(t);
        const consumers = new Map<string, Program>();
        await using client = await WalrusClient.connect(`127.0.0.1:${ports[0]}`, LONG_TIMEOUT);
        const page = await browser.open(`http://127.0.0.1:${ports[0]}/`);
        try {
          for (const [name, task] of Object.entries(TASKS)) {
            await step(name, () => task({ client, consumers, page, ports }));
          }
        } finally {
          for (const consumer of consumers.values()) await consumer.kill("SIGKILL");
        }
        assert.deepEqual(browser.problems, []);
      })),
});
