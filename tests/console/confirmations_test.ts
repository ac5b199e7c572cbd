/**
 * Checks that each destructive dialog of the web console applies what it showed, or nothing. The
 * cluster changes while the dialog is open, and each button gets a double click.
 */

import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import type {
  GroupDetails,
  Jobs,
  QueueDetails,
  TopicDetails,
  TransactionList,
  User,
} from "../../server/protocols/http/api.ts";
import {
  openTransaction,
  type RunningCluster,
  stepsOf,
  until,
  withCluster,
} from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { usersBy } from "../helpers/users.ts";
import {
  assertUsable,
  BROWSER_PATH,
  type TestBrowser,
  WHY_SKIPPED,
  withBrowser,
} from "./browser.ts";

const QUEUE = "/v1/topics/jobs/queues/mailer";

Deno.test({
  name: `The console applies what a confirmation showed, or nothing${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    withCluster({}, (running) => withBrowser((browser) => use(t, running, browser)), { nodes: 1 }),
});

async function use(
  t: Deno.TestContext,
  { nodes: [node] }: RunningCluster,
  browser: TestBrowser,
): Promise<void> {
  const step = stepsOf(t);
  const { clientAddress, options: { dataDir } } = node!;
  const password = readOwnerToken(dataDir);
  await using client = await WalrusClient.connect(clientAddress, { ...LONG_TIMEOUT, password });
  const page = await browser.open(`http://${clientAddress}/`);
  const dialog = page.getByRole("dialog");
  const changes: string[] = [];
  page.on("request", (request) => {
    const isDryRun = `${request.url()} ${request.postData()}`.includes("dryRun");
    if (request.method() !== "GET" && !isDryRun) changes.push(request.url());
  });
  const goTo = async (route: string) => {
    await page.goto(`http://${clientAddress}/#/${route}`);
    await page.reload();
  };
  const open = async (name: string | RegExp, text: string | RegExp) => {
    await page.getByRole("button", { name }).first().dblclick();
    await dialog.getByText(text).first().waitFor();
  };
  const confirm = async (outcome: "applied" | "refused") => {
    changes.length = 0;
    await dialog.locator("[type=submit]").dblclick();
    if (outcome === "refused") {
      await dialog.locator("form > [role=alert]").waitFor();
      await dialog.getByRole("button", { name: "Cancel" }).click();
    }
    await dialog.waitFor({ state: "detached" });
    assert.equal(changes.length, 1);
  };
  const produce = (topic: string, count: number) => client.produce(topic, Array(count).fill("x"));
  const queue = () => client.http<QueueDetails>(`GET ${QUEUE}`);
  const acquire = async () =>
    (await client.http<Jobs>(`POST ${QUEUE}/acquire?waitMs=30000`)).jobs.map((job) => job.receipt);
  const reject = async (count: number) => {
    await client.http(`POST ${QUEUE}/reject`, { receipts: await acquire() });
    await until("a job is dead-lettered", async () => (await queue()).deadLetters === count);
  };

  await step("resets a group to the previewed offsets", async () => {
    await client.register("orders");
    await produce("orders", 6);
    await client.http("POST /v1/groups/billing/reset", { topic: "orders", offset: 0 });
    await goTo("groups/billing");
    await open("Reset…", "No change");
    await dialog.getByText("Latest").click();
    await dialog.getByText("skips up to 6 messages").waitFor();
    await produce("orders", 300);
    await confirm("applied");
    assert.equal((await client.http<GroupDetails>("GET /v1/groups/billing")).lag, 300);
  });

  await step("keeps a group that has committed since", async () => {
    await goTo("groups/billing");
    await open("Delete…", "This deletes its committed offsets");
    await client.http("POST /v1/groups/billing/reset", { topic: "orders", offset: 7 });
    await confirm("refused");
  });

  await step("trims only the previewed messages, and keeps a re-created topic", async () => {
    await goTo("topics/orders/settings");
    await open("Trim or empty…", "deletes up to 306 messages");
    await dialog.getByLabel("Type orders").fill("orders");
    await produce("orders", 2);
    await confirm("applied");
    assert.equal((await client.http<TopicDetails>("GET /v1/topics/orders")).messageCount, 2);
    await goTo("groups/billing");
    await open("Reset…", "Reset to");
    await dialog.getByText("Latest").click();
    await dialog.getByText("skips up to 2 messages").waitFor();
    await goTo("topics/orders/settings");
    await open("Delete…", "group billing loses up to 2");
    await dialog.getByLabel("Type orders").fill("orders");
    await client.http("DELETE /v1/topics/orders");
    await client.register("orders");
    await confirm("refused");
    assert.equal((await client.http<TopicDetails>("GET /v1/topics/orders")).messageCount, 0);
  });

  await step("purges and skips only the jobs that it showed", async () => {
    await client.register("jobs");
    await client.http(`PUT ${QUEUE}`, { settings: { "share.release.backoff.mode": "off" } });
    await produce("jobs", 3);
    // The dialog opens while a partition is unavailable, and gets its count afterwards.
    const degraded = { ...await queue(), unavailablePartitions: 1 };
    await page.route(`**${QUEUE}`, (route) => route.fulfill({ json: degraded }));
    await goTo("queues/jobs/mailer");
    await open("Purge…", "try again later");
    await page.unrouteAll();
    await dialog.getByText("discards 3 available").waitFor();
    await assertUsable(page, "purge");
    await produce("jobs", 2);
    await confirm("applied");
    assert.equal((await queue()).available, 2);
    await open("Seek…", "replays up to 3 messages");
    await dialog.getByText("Latest").click();
    await dialog.getByText("skips up to 2 messages").waitFor();
    await assertUsable(page, "seek");
    await produce("jobs", 4);
    await confirm("applied");
    assert.equal((await queue()).available, 4);
  });

  await step("doesn't release or reject a later attempt of a job", async () => {
    for (const name of ["Release…", "Reject…"]) {
      const receipts = await acquire();
      await goTo("queues/jobs/mailer");
      await open(name, "The lease is revoked");
      await client.http(`POST ${QUEUE}/release`, { receipts });
      const again = await acquire();
      await confirm("refused");
      await client.http(`POST ${QUEUE}/accept`, { receipts: again });
    }
  });

  await step("names the dead letters of a deletion, and keeps new ones", async () => {
    await reject(1);
    await goTo("topics/jobs/settings");
    await open("Delete…", "queue mailer loses up to 1 dead letter");
    await goTo("queues/jobs/mailer");
    await open("Discard all…", "Discard 1 dead letter");
    await dialog.getByText("from now on remain").waitFor();
    await reject(2);
    await confirm("applied");
    assert.equal((await queue()).deadLetters, 1);
    await goTo("queues");
    await open("Delete…", "and 1 dead letter");
    await assertUsable(page, "delete-queue");
  });

  for (
    const [route, request, name, unit] of [
      ["topics/jobs", "PATCH /v1/topics/jobs", "max.message.bytes", "0000"],
      ["queues/jobs/mailer", `PUT ${QUEUE}`, "share.delivery.count.limit", ""],
    ] as const
  ) {
    await step(`doesn't overwrite a newer ${name} unseen`, async () => {
      const row = page.locator(".setting", { hasText: name });
      const save = () => page.getByRole("button", { name: "Save changes" }).click();
      await goTo(route);
      await page.getByRole("link", { name: "Settings" }).click();
      await page.getByLabel(name).fill(`7${unit}`);
      await client.http(request, { settings: { [name]: `9${unit}` } });
      await row.getByText(/^Now: 9/).waitFor(); // A poll has seen the other change.
      await save();
      await page.getByText("nothing was done").waitFor();
      assert.equal(await page.getByLabel(name).inputValue(), `7${unit}`);
      await save();
      await page.getByText("Saved. The").waitFor();
    });
  }

  await step("shows a newer partition count, and keeps the typed one", async () => {
    await goTo("topics/orders/settings");
    await page.getByLabel("partitions", { exact: true }).fill("5");
    await client.http("PATCH /v1/topics/orders", { partitions: 2 });
    await page.getByText("Now: 2", { exact: true }).waitFor();
    await page.getByRole("button", { name: "Save changes" }).click();
    await dialog.locator("[type=submit]").click();
    await page.getByText("nothing was done").waitFor();
    assert.equal(await page.getByLabel("partitions", { exact: true }).inputValue(), "5");
  });

  await step("redrives after a change of settings, but doesn't save a deleted queue", async () => {
    await goTo("queues/jobs/mailer");
    await open("Redrive all…", "its copy is appended");
    await assertUsable(page, "redrive");
    await client.http(`PUT ${QUEUE}`, { settings: { "share.auto.offset.reset": "latest" } });
    await confirm("applied");
    await page.getByRole("link", { name: "Settings" }).click();
    await page.getByLabel("share.delivery.count.limit").fill("3");
    await client.http("DELETE /v1/topics/jobs");
    await client.register("jobs");
    await page.getByRole("button", { name: "Save changes" }).click();
    await page.getByText("nothing was done").waitFor();
    await assert.rejects(queue());
  });

  await step("gives a new queue none of a deleted one's settings", async () => {
    await produce("jobs", 4);
    await goTo("queues");
    await open("New queue", "Start with");
    await dialog.getByLabel(/^Topic/).fill("jobs");
    await dialog.getByLabel("Name").fill("mailer");
    await confirm("applied");
    assert.equal((await queue()).available, 4);
  });

  await step("deletes a queue from its page", async () => {
    await open("Delete…", "This deletes its delivery state");
    await confirm("applied");
    await assert.rejects(queue());
  });

  await step("doesn't abort the producer's next transaction", async () => {
    const begin = () =>
      openTransaction(Number(clientAddress.split(":")[1]), { id: "importer", topic: "orders" });
    await begin();
    await goTo("transactions");
    await open("Abort…", "it is fenced");
    await begin();
    await confirm("refused");
    const { transactions } = await client.http<TransactionList>("GET /v1/transactions");
    assert.deepEqual(transactions.map(({ state }) => state), ["open"]);
    await goTo("transactions");
    await open("Abort…", "it is fenced");
    await confirm("applied");
  });

  await step("revokes one right", async () => {
    const users = usersBy(client);
    for (const name of ["root", "rita"]) await users.setPassword(name, "sesame");
    await users.grant("root", [{ operation: "alter", resource: "cluster", name: "" }]);
    const rights = ["a", "b"].map((name) =>
      ({ operation: "read", resource: "topic", name }) as const
    );
    await users.grant("rita", rights);
    await goTo("users/rita");
    await page.getByLabel("User").fill("root");
    await page.getByLabel("Password", { exact: true }).fill("sesame");
    await page.keyboard.press("Enter");
    await open(/^Revoke/, "“read topic a”");
    await assertUsable(page, "revoke");
    await confirm("applied");
    assert.deepEqual((await client.http<User>("GET /v1/users/rita")).acls, [rights[1]]);
  });

  await step("keeps a refused grant, and is busy while it grants", async () => {
    const field = page.getByLabel("Name");
    const grant = page.getByRole("button", { name: "Grant", exact: true });
    await field.fill("c");
    await usersBy(client).grant("rita", [{ operation: "write", resource: "topic", name: "other" }]);
    await page.getByRole("cell", { name: "topic other", exact: true }).waitFor(); // A poll has seen it.
    await grant.click();
    await page.getByText("nothing was done").waitFor();
    assert.equal(await field.inputValue(), "c");
    const sent = Promise.withResolvers<{ continue(): Promise<void> }>();
    await page.route(/acls$/, sent.resolve, { times: 1 });
    await grant.click();
    await page.locator("form[aria-busy=true]").waitFor();
    assert.deepEqual([await field.isEditable(), await grant.isEnabled()], [false, false]);
    await (await sent.promise).continue();
    await page.getByRole("cell", { name: "topic c", exact: true }).waitFor();
    assert.equal(await page.getByText("nothing was done").count(), 0);
  });

  await step("doesn't deny a password change whose response was lost", async () => {
    await open("Change password…", "Sessions that used");
    for (const label of ["Password", "Repeat it"]) await dialog.getByLabel(label).fill("lost");
    await page.route(/users\/rita$/, async (route) => {
      if (route.request().method() !== "PUT") return await route.continue();
      await route.fetch();
      await route.abort();
    });
    await dialog.locator("[type=submit]").click();
    await dialog.getByText("not responding").waitFor();
    await page.unrouteAll();
    for (const text of ["has probably taken effect", "The new password is in effect"]) {
      await dialog.locator("[type=submit]").click();
      await dialog.getByText(text).waitFor();
    }
  });

  await step("doesn't deny a new user's ACLs if the response was lost", async () => {
    await goTo("users");
    await page.getByRole("button", { name: "Grant access" }).click();
    await dialog.getByLabel("Name").fill("lena");
    await dialog.getByLabel("ACLs").selectOption("Read all topics");
    await dialog.getByLabel("Password").fill("lost");
    await page.route(/users\/lena$/, async (route) => {
      await route.fetch();
      await route.abort();
    });
    await dialog.locator("[type=submit]").click();
    await dialog.getByText("not responding").waitFor();
    await page.unrouteAll();
    for (const text of ["has probably taken effect", "lena already exists"]) {
      await dialog.locator("[type=submit]").click();
      await dialog.getByText(text).waitFor();
    }
  });

  await step("changes only the user that it showed", async () => {
    await goTo("users/rita");
    await open("Remove…", "closes the user's sessions");
    await usersBy(client).grant("rita", [{ operation: "read", resource: "topic", name: "a" }]);
    await page.getByText("topic a", { exact: true }).waitFor(); // A poll has seen it.
    await confirm("refused");
    await goTo("users/rita");
    await open("Change password…", "Sessions that used");
    for (const label of ["Password", "Repeat it"]) await dialog.getByLabel(label).fill("another");
    await assertUsable(page, "password");
    await client.http("DELETE /v1/users/rita");
    await page.getByText("This user was deleted").waitFor();
    assert.equal(await page.locator(".page-head button, .new-acl").count(), 0);
    await confirm("refused");
    await assert.rejects(client.http("GET /v1/users/rita"));
  });
}
