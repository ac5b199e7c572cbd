/**
 * Diagnoses incidents from the web console alone, on three nodes in three zones. Node 3 has a small
 * disk.
 */

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import type { Page } from "../tools/playwright.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import {
  mustRun,
  openTransaction,
  type RunningCluster,
  SHORT_FAILURE_TIMEOUT,
  stepsOf,
  walrus,
  withCluster,
} from "../cluster/mod.ts";
import { mountSmallDisk, whyNoMount } from "../cluster/small_disk.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, skippable } from "../helpers/world/mod.ts";
import { assertUsable, BROWSER_PATH, withBrowser } from "./browser.ts";

const DISK_MIB = 600;

interface Scene extends RunningCluster {
  readonly page: Page;
  readonly folder: string;
}

const follow = (page: Page, name: string | RegExp) =>
  page.getByRole("link", { name, exact: true }).first().click();
const problem = (page: Page, hasText: RegExp) => page.locator(".problems > li", { hasText });

const TASKS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "shows each node's zone, disk, memory and jobs": async ({ page }) => {
    await follow(page, "Cluster");
    await page.getByRole("row", { name: /Node 3.* up zone-3 [\d.]+ .?B of 629 MB \d+ MB of/ })
      .waitFor();
    await assertUsable(page, "cluster");
    await follow(page, "Node 3");
    await page.getByRole("row", { name: /^volume-report ok/ }).waitFor();
    await assertUsable(page, "node");
  },

  "leads from the side bar to an open transaction, and aborts it": async (
    { clientPorts, page },
  ) => {
    await openTransaction(clientPorts[0]!, { id: "stuck", topic: "orders" });
    await follow(page, /^The transaction stuck .*has been open/);
    await follow(page, "Show open transactions");
    await page.getByRole("button", { name: "Abort…" }).click();
    await page.getByRole("button", { name: "Abort transaction" }).click();
    await follow(page, "Healthy");
  },

  "lists restore points that a restore accepts": async ({ folder, page }) => {
    await page.getByText("Restore points").press("Enter");
    const at = await page.locator(".restore-points td").first().innerText();
    const { code, error, out } = await walrus([
      "restore",
      "--bucket",
      `file://${folder}/bucket`,
      "--at",
      at,
      "--dry-run",
    ]);
    assert.equal(code, 0, error);
    assert.ok(out.includes(at.slice(11, 19)), out);
    await page.getByText("Moves and repairs").scrollIntoViewIfNeeded();
    await assertUsable(page, "restore-points");
    await page.getByLabel("At or before").fill("2020-01-01T00:00");
    await page.getByText(at).waitFor({ state: "detached" });
    await page.getByText(/the oldest from/).waitFor();
    assert.equal(await page.locator(".restore-points td").count(), 0);
  },

  "leads from a disk that fills to its runbook and the largest topic": async ({ folder, page }) => {
    const { bavail, bsize } = statfsSync(`${folder}/3`);
    const ballast = `${folder}/3/.ballast`;
    await mustRun("fallocate", "-l", `${bavail * bsize - 30e6}`, ballast);
    await follow(page, "Topics");
    await follow(page, /^Node 3 has only \d+ MB of free disk space/);
    await assertUsable(page, "disk");
    await problem(page, /free disk space/).getByRole("link", { name: "Runbook" }).click();
    await page.getByRole("heading", { name: "Disk almost full" }).waitFor();
    await assertUsable(page, "runbook");
    await page.goBack();
    await follow(page, "Show the largest topics");
    await page.getByRole("row").nth(1).getByText("orders").waitFor();
    await assertUsable(page, "largest");
    await page.getByRole("button", { name: "Name" }).click();
    await page.getByRole("row").nth(1).getByText("audit").waitFor();
    await Deno.remove(ballast);
    await follow(page, "Healthy");
  },

  "shows the repairs after a node fails": async ({ nodes, page, restart }) => {
    await nodes[1]!.kill();
    await problem(page, /can't reach node 2/).getByRole("link", { name: "Runbook" }).waitFor();
    await page.getByText(/segments? to replicate, in /).waitFor();
    await assertUsable(page, "node-down");
    await restart();
    await page.getByText("No moves or repairs are pending.").waitFor();
  },

  "offers a reader no other action, and shows quotas to a superuser": async ({ nodes, page }) => {
    const { clientAddress, options: { dataDir } } = nodes[0]!;
    const password = readOwnerToken(dataDir);
    await using owner = await WalrusClient.connect(clientAddress, { ...LONG_TIMEOUT, password });
    const grant = (operation: string, resource: string, name = "*") =>
      owner.http("POST /v1/users/rita/acls", { add: [{ operation, resource, name }] });
    await owner.commit("orders", 1, { group: "billing" });
    await owner.http("PUT /v1/topics/orders/queues/packers", { settings: {} });
    const quota = { producerByteRate: 2e6, consumerByteRate: null, connections: 50 };
    await owner.http("PUT /v1/users/rita", { password: "sesame", quota });
    await grant("read", "topic");
    await grant("describe", "group");
    await page.getByLabel("User").fill("rita");
    await page.getByLabel("Password", { exact: true }).fill("sesame");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("button", { name: "rita" }).waitFor();
    const sections = await page.locator(".sidebar li").allInnerTexts();
    assert.deepEqual(sections, ["Topics", "Groups", "Queues"]);
    assert.deepEqual((await actionsOf(page)).flat(), []);
    await assertUsable(page, "reader");

    await grant("alter", "cluster", "");
    await page.reload();
    for (const actions of await actionsOf(page)) assert.notDeepEqual(actions, []);
    await follow(page, "Users");
    await follow(page, "rita");
    await page.getByRole("row", { name: /Produce rate per node 2(\.0)? MB\/s/ }).waitFor();
    await assertUsable(page, "user");
  },
};

/**
 * Visits the pages that can change something, and returns the labels of each page's buttons that
 * do.
 */
async function actionsOf(page: Page): Promise<string[][]> {
  const name =
    /^(New (topic|queue)|Send|Resend|Trim|Delete|Save|Use default|Reset|Purge|Seek|Redrive|Release|Settings)/;
  const all = [];
  for (
    const [route, text] of Object.entries({
      "topics": "audit",
      "topics/orders": "an order",
      "queues": "packers",
      "groups/billing": "orders",
      "queues/orders/packers": "Available",
      "topics/orders/settings": "retention.ms",
    })
  ) {
    await page.goto(page.url().replace(/#.*/, `#/${route}`));
    await page.reload();
    await page.locator("#main").getByText(text).first().waitFor();
    all.push(await page.getByRole("button", { name }).allInnerTexts());
  }
  return all;
}

function diagnose(t: Deno.TestContext, folder: string): Promise<void> {
  const bucket = { WALRUS_BUCKET: `file://${folder}/bucket`, WALRUS_BACKUP_INTERVAL_MS: "1000" };
  return withCluster(bucket, (running) =>
    withBrowser(async (browser) => {
      const address = `127.0.0.1:${running.clientPorts[0]}`;
      const step = stepsOf(t);
      await using client = await WalrusClient.connect(address, LONG_TIMEOUT);
      for (const topic of ["audit", "orders"]) await client.register(topic);
      await client.produce("orders", Array(1000).fill("an order"));
      const page = await browser.open(`http://${address}/`);
      for (const [name, task] of Object.entries(TASKS)) {
        await step(name, () => task({ ...running, folder, page }));
      }
      assert.deepEqual(browser.problems, []);
    }), {
    dataDirOf: (id) => `${folder}/${id}`,
    environmentOf: (id) => ({
      WALRUS_ZONE: `zone-${id}`,
      ...SHORT_FAILURE_TIMEOUT,
      WALRUS_REPAIR_AFTER_MS: "15000",
    }),
  });
}

Deno.test({
  ...skippable(
    "The console shows whether the cluster is well",
    BROWSER_PATH === null ? "Chromium is not installed" : await whyNoMount(),
  ),
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    inFolder(async (folder) => {
      for (const name of ["bucket", "3"]) await Deno.mkdir(`${folder}/${name}`);
      await mountSmallDisk(`${folder}/3`, DISK_MIB);
      await diagnose(t, folder).finally(() => mustRun("umount", `${folder}/3`));
    }),
});
