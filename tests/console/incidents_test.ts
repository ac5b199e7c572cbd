/** Uses the web console beside running producers, failing workers and a crashed transaction. */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Cluster, GroupDetails, QueueDetails } from "../../server/protocols/http/api.ts";
import {
  clientSource,
  openTransaction,
  PYTHON,
  startProgram,
  stepsOf,
  until,
  whyNoClient,
  withCluster,
} from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import type { Page } from "../tools/playwright.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

const whyNoPython = await whyNoClient("python");
const SKIP_NOTE = whyNoPython ? ` (skipped: ${whyNoPython})` : WHY_SKIPPED;

Deno.test({
  name: `The console resolves incidents on a busy cluster${SKIP_NOTE}`,
  ignore: BROWSER_PATH === null || whyNoPython !== null,
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    withCluster({}, ({ clientPorts: [port] }) =>
      withBrowser(async (browser) => {
        await use(t, port!, await browser.open(`http://127.0.0.1:${port}/`));
        assert.deepEqual(browser.problems, []);
      })),
});

async function use(t: Deno.TestContext, port: number, page: Page): Promise<void> {
  const step = stepsOf(t);
  const address = `127.0.0.1:${port}`;
  await using client = await WalrusClient.connect(address, LONG_TIMEOUT);
  const dialog = page.getByRole("dialog");
  const open = async (route: string) => {
    await page.goto("about:blank");
    await page.goto(`http://${address}/#/${route}`);
  };
  const click = (name: string) => page.getByRole("button", { name, exact: true }).first().click();
  const confirm = async () => {
    await dialog.locator("[type=submit]").click();
    await dialog.waitFor({ state: "detached" });
  };
  const queueOf = (topic: string) => client.http<QueueDetails>(`GET /v1/topics/${topic}/queues/q`);

  await client.register("orders");
  await client.produce("orders", ["a", "b", "c"]);
  await client.http("POST /v1/groups/billing/reset", { topic: "orders", offset: 1 });
  const worker = [PYTHON, clientSource("crashing_worker.py"), address];
  await startProgram([...worker, "fresh", "orders", "eos-0"], () => {}).ended;
  await startProgram([...worker, "billing", "orders", "eos-1"], () => {}).ended;

  await step("confirms each destructive dialog of a busy queue", async () => {
    await client.createTopic("busy", { partitions: 2 });
    const stopped = new AbortController();
    const { signal } = stopped;
    const produced = (async () => {
      while (!signal.aborted) {
        await client.produce("busy", [{ value: "now" }, { value: "later", delayMs: 3_600_000 }]);
      }
    })();
    const worked = client.queue("busy", "q", { signal, onError: () => {} })
      .each((job) => job.offset % 8 === 0 ? job.reject() : undefined).catch(() => {});
    try {
      for (const name of ["Discard all…", "Redrive all…", "Seek…", "Purge…", "Delete…"]) {
        await open(name === "Delete…" ? "queues" : "queues/busy/q");
        await click(name);
        if (name === "Seek…") await dialog.getByText("Latest").click();
        await dialog.locator("[type=submit]:enabled").waitFor();
        const { deadTotal } = await queueOf("busy");
        await until(
          "more jobs fail",
          async () => (await queueOf("busy")).deadTotal > deadTotal + 2,
        );
        await confirm();
      }
      await open("topics/busy");
      await click("Trim or empty…");
      await dialog.getByLabel("Type busy").fill("busy");
      await confirm();
    } finally {
      stopped.abort();
      await Promise.all([produced, worked]);
    }
  });

  await step("cancels and runs one of many delayed jobs", async () => {
    await client.register("reminders");
    const queue = client.queue("reminders", "q");
    const jobOf = (id: number) => ({ key: `order-${id}`, value: `<i>${id}`, delayMs: 3_600_000 });
    await client.produceMany("reminders", Array.from({ length: 1000 }, (_, id) => jobOf(id)));
    await client.http("POST /v1/topics/reminders/queues/q/acquire?waitMs=500");
    await open("queues/reminders/q");
    await page.getByText("not scanned yet: up to 950").waitFor();
    await click("Newer jobs");
    await page.getByRole("link", { name: "0/99", exact: true }).waitFor();
    const find = async (fields: Record<string, string>, shown: string | RegExp) => {
      for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text);
      await click("Find");
      await page.getByText(shown).waitFor();
    };
    await find({ Key: "order-500" }, "<i>500");
    await assertUsable(page, "find-job");
    await click("Cancel…");
    await dialog.getByText("order-500 <i>500").waitFor();
    await assertUsable(page, "cancel-job");
    await confirm();
    await page.getByRole("cell", { name: "cancelled" }).waitFor();
    await find({ Key: "", "In partition": "0", "At offset": "5010" }, "No job matches.");
    await find({ "At offset": "501" }, "<i>501");
    await click("Release…");
    await confirm();
    assert.equal(await queue.cancel({ partition: 0, offset: 500 }), false);
    assert.equal(await queue.cancel({ partition: 0, offset: 502 }), true);
    assert.equal(await queue.runNow({ partition: 0, offset: 503 }), true);
    const { available, deadTotal, delayed } = await queueOf("reminders");
    assert.deepEqual([available, deadTotal, delayed], [2, 0, 996]);
  });

  await step("names the transaction that holds a queue's jobs", async () => {
    await openTransaction(port, { id: "importer", topic: "reminders" });
    await client.produce("reminders", "hidden");
    await open("queues/reminders/q");
    await page.getByText("An open transaction (importer) holds back up to 2 jobs").waitFor();
    await assertUsable(page, "held-jobs");
  });

  await step("names a group's transaction before its first commit", async () => {
    await open("groups/fresh");
    await page.getByText(/Transaction eos-0 .* holds offsets of this group/).waitFor();
    await assert.rejects(client.http("GET /v1/groups/unknown"), /not found/);
  });

  await step("leads from a group to the transaction that holds its offsets", async () => {
    await open("groups/billing");
    await page.getByText(/Transaction eos-1 .* holds offsets of this group/).waitFor();
    await assertUsable(page, "held-offsets");
    const { problems } = await client.http<Cluster>("GET /v1/cluster");
    assert.match(
      problems.map(({ text }) => text).join(),
      /eos-1 .* holds the offsets of group billing/,
    );
    await page.getByRole("link", { name: "Show the transactions" }).click();
    await page.getByText("holding the jobs of").waitFor();
    await assertUsable(page, "holding-transactions");
    await page.getByRole("row", { name: /eos-1.* the offsets of billing/ }).getByRole("button")
      .click();
    await confirm();
    await until("the group is free", async () => {
      const { causes } = await client.http<GroupDetails>("GET /v1/groups/billing");
      return causes.every(({ kind }) => kind !== "heldOffsets");
    });
  });

  await step("shows the new state after a refusal, and can be confirmed again", async () => {
    await open("groups/billing");
    await click("Reset…");
    await dialog.getByText("Latest").click();
    await dialog.getByText("skips up to 2 messages").waitFor();
    await client.http("POST /v1/groups/billing/reset", { topic: "orders", offset: 0 });
    await dialog.locator("[type=submit]").click();
    await dialog.getByText("skips up to 3 messages").waitFor();
    await assertUsable(page, "refused-reset");
    await confirm();
    assert.equal((await client.http<GroupDetails>("GET /v1/groups/billing")).lag, 0);
  });

  await step("searches a typed value as it is, and shows JSON as it is stored", async () => {
    const values = ["=1+1", "1+1", '"quoted"', "quoted", ">5", "~/docs", " a and b=c"];
    await client.register("odd");
    await client.produce("odd", [
      ...values.map((v) => JSON.stringify({ v })),
      "{}",
      '{"b":1,"2":2,"b":3}',
    ]);
    for (const value of values) {
      await open("topics/odd");
      await click("JSON field");
      await dialog.getByLabel("Field").fill("v");
      await dialog.getByLabel("Value").fill(value);
      await confirm();
      await page.getByText("1 found in 9 messages").waitFor();
      assert.equal(await page.locator(".message-row:not(.head) .value").textContent(), `v${value}`);
    }
    await open("topics/odd");
    await page.getByRole("row").filter({ hasText: "{}" }).waitFor();
    await page.setViewportSize({ width: 320, height: 568 });
    assert.ok((await page.locator(".message-area").boundingBox())!.height >= 200);
    await assertUsable(page, "messages");
    await page.getByRole("row").filter({ hasText: '"b":3' }).click();
    await page.locator(".json").waitFor();
    assert.equal(await page.locator(".json").textContent(), "{b:12:2b:3}");
    await open("topics/odd?partition=7");
    await page.getByText("Partition not found").waitFor();
  });

  await step("is current as soon as it says Live", async () => {
    await open("topics/odd");
    await page.getByText("9 messages shown").waitFor();
    await client.produceMany("odd", Array.from({ length: 20_000 }, (_, at) => `line ${at}`));
    const streams: string[] = [];
    page.on("request", (request) => request.url().includes("/live") && streams.push(request.url()));
    await click("New messages");
    await click("Live");
    await client.produce("odd", "the newest");
    await page.getByRole("row").filter({ hasText: "the newest" }).waitFor();
    assert.ok(streams.length <= 2, `${streams}`);
  });
}
