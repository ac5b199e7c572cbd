/**
 * Checks that the web console never presents stale data as current, or shows it to another user.
 */

import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { type RunningCluster, stepsOf, withCluster } from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { usersBy } from "../helpers/users.ts";
import {
  assertUsable,
  BROWSER_PATH,
  type TestBrowser,
  WHY_SKIPPED,
  withBrowser,
} from "./browser.ts";

const READ_ORDERS = { operation: "read", resource: "topic", name: "orders" } as const;

Deno.test({
  name: `The console reports failed refreshes, and forgets a user's data${WHY_SKIPPED}`,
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
  await using owner = await WalrusClient.connect(clientAddress, { ...LONG_TIMEOUT, password });
  const users = usersBy(owner);
  for (const topic of ["orders", "salaries"]) await owner.register(topic);
  for (const name of ["root", "rita"]) await users.setPassword(name, "sesame");
  await users.grant("root", [{ operation: "alter", resource: "cluster", name: "" }]);
  await users.grant("rita", [READ_ORDERS, { ...READ_ORDERS, operation: "describe" }]);
  const page = await browser.open(`http://${clientAddress}/#/cluster`);
  const main = page.locator("#main");
  const dialog = page.getByRole("dialog");
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const open = (route: string) => page.goto(`http://${clientAddress}/#/${route}`);
  const outdated = main.getByText("This page may be out of date. Last updated at");
  const logIn = async (name: string) => {
    await page.getByLabel("User").fill(name);
    await page.getByLabel("Password", { exact: true }).fill("sesame");
    await button("Log in").click();
    await button(name).waitFor();
  };

  await step("reports a node that hangs, and a logout that fails", async () => {
    await logIn("root");
    await main.getByText("2 topics").waitFor();
    node!.signal("SIGSTOP");
    try {
      await button("root").click();
      await main.getByText("You are still logged in.").waitFor();
      await outdated.waitFor();
      await page.getByRole("navigation").getByText("This node is not responding").waitFor();
      assert.equal(await page.getByText(/Healthy|No problems found/).count(), 0);
      await assertUsable(page, "hung");
    } finally {
      node!.signal("SIGCONT");
    }
    // The node now applies the logout.
    await logIn("root");
  });

  await step("reports a failed refresh of each list, until one succeeds", async () => {
    for (const list of ["topics", "groups", "queues", "transactions", "users", "clients"]) {
      const path = new RegExp(`/v1/${list}(\\?|$)`);
      await Promise.all([page.waitForResponse(path), open(list)]);
      const json = { code: "unavailable", detail: "no quorum" };
      await page.route(path, (route) => route.fulfill({ status: 503, json }));
      await outdated.waitFor();
      if (list === "topics") await assertUsable(page, "outdated");
      await page.unrouteAll();
      await outdated.waitFor({ state: "detached" });
    }
  });

  await step("offers a login if the node can't verify the session", async () => {
    const json = { code: "unavailable", detail: "no quorum" };
    await page.route(/v1\/session/, (route) => route.fulfill({ status: 503, json }));
    await page.reload();
    await button("Log in").click();
    await page.getByRole("heading", { name: "Log in to Walrus" }).waitFor();
    await page.unrouteAll();
    await logIn("root");
  });

  await step("keeps unsaved settings in another tab of the topic", async () => {
    await open("topics/orders/settings");
    await page.getByLabel("retention.ms", { exact: true }).fill("9d");
    for (const name of ["Partitions", "Settings"]) await main.getByRole("link", { name }).click();
    await main.getByText("9 days").waitFor();
  });

  await step("refuses to grant access that can't work", async () => {
    await open("users");
    await button("Grant access").click();
    for (
      const [name, topic, problem] of [
        ["bob ", "orders", "Remove the space"],
        ["José", "orders", "Nobody can log in as José"],
        ["bob", "orders ", "Remove the space"],
        ["bob", "orders, logs", "No topic can be named “orders, logs”"],
      ] as const
    ) {
      await dialog.getByLabel("Name").fill(name);
      await dialog.getByPlaceholder("orders or").fill(topic);
      await button("Grant").click();
      await dialog.getByText(problem).waitFor();
    }
    await assertUsable(page, "grant");
    await dialog.getByPlaceholder("orders or").fill("x".repeat(200));
    await button("Grant").click();
    await dialog.getByText("Nobody can log in as bob").waitFor();
    await button("Grant anyway").click();
    await main.getByText("Quotas").waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    const { width, x } = (await page.getByRole("button", { name: "Revoke" }).boundingBox())!;
    assert.ok(x + width <= 390);
    await assertUsable(page, "long-acl");
  });

  await step("shows the next user on a phone nothing of the previous one", async () => {
    await open("cluster");
    await main.getByText("2 topics").waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    await button("root").click();
    await button("Log in").waitFor();
    assert.equal(await page.getByText("session has ended").count(), 0);
    // Without responses, the page can only show what it has kept.
    await page.route(/v1\/cluster/, () => {});
    await logIn("rita");
    assert.doesNotMatch(await page.content(), /2 topics/);
    await page.unrouteAll();
  });

  await step("doesn't deny the transactions and queues that it may not show", async () => {
    await users.grant("rita", [{ operation: "describe", resource: "cluster", name: "" }]);
    await open("transactions");
    await main.getByText("No open transactions that you may describe").waitFor();
    await open("queues");
    await main.getByText("No queues that you may describe").waitFor();
  });

  await step("explains a revoked right and a changed password", async () => {
    await open("topics/orders?live=1");
    await main.getByText("Waiting for messages").waitFor();
    await users.revoke("rita", [READ_ORDERS]);
    await main.getByText("not authorized to read this topic's messages").waitFor();
    await assertUsable(page, "revoked");
    await users.setPassword("rita", "another");
    await main.getByText("your password was changed").waitFor();
    await assertUsable(page, "session-ended");
  });

  await step("asks before it opens the cluster, and then says so on a phone", async () => {
    await logIn("root");
    await open("users");
    await button("Grant access").click();
    await dialog.getByLabel("Name").fill("anonymous");
    await dialog.getByLabel("ACLs").selectOption("Superuser");
    await button("Grant").click();
    await dialog.getByText("Everybody who can reach a node").waitFor();
    await button("Cancel").click();
    await button("Grant").click();
    await button("Grant anyway").click();
    await main.getByText("Quotas").waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    await button("root").click();
    await page.getByRole("navigation").getByText("unauthenticated clients have access").waitFor();
    await button("Log in").waitFor();
  });

  assert.deepEqual(browser.problems, []);
}
