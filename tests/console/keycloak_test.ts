/**
 * Follows "Let people sign on" in docs/operating/logins.md, with a real Keycloak and browser.
 */

import assert from "node:assert/strict";
import type { Page } from "../tools/playwright.ts";
import { runProgram } from "../processes.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { walrus } from "../cluster/disaster.ts";
import { startProgram, until } from "../cluster/mod.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

const ROOT = `${import.meta.dirname}/../..`;
const PASSWORD = "a password";
const REALM = {
  realm: "shop",
  enabled: true,
  users: ["ann", "bob", "eve"].map((username) => ({
    username,
    enabled: true,
    email: `${username}@shop.test`,
    firstName: username,
    lastName: "Test",
    credentials: [{ type: "password", value: PASSWORD }],
  })),
};

/** Starts Keycloak with a realm, and runs the guide's commands. Returns the issuer. */
async function startKeycloak(
  cleanup: AsyncDisposableStack,
  { folder, url }: { folder: string; url: string },
): Promise<string> {
  const [port] = findFreePorts(1);
  const server = `http://127.0.0.1:${port}`;
  await runProgram("bash", [`${import.meta.dirname}/install_keycloak.sh`, folder]);
  const started = Promise.withResolvers<void>();
  const keycloak = startProgram([
    ...[
      "env",
      "KC_BOOTSTRAP_ADMIN_USERNAME=admin",
      "KC_BOOTSTRAP_ADMIN_PASSWORD=admin",
      "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1",
    ],
    ...[`${folder}/bin/kc.sh`, "start-dev", "--http-host=127.0.0.1", `--http-port=${port}`],
  ], (words) => words.includes("Listening") && started.resolve());
  cleanup.defer(() => keycloak.kill("SIGKILL"));
  await Promise.race([started.promise, keycloak.ended]);
  const guide = await Deno.readTextFile(`${ROOT}/docs/operating/logins.md`);
  const script = [
    `kcadm.sh() { KC_OPTS=-XX:TieredStopAtLevel=1 ${folder}/bin/kcadm.sh "$@" --config ${folder}/kcadm; }`,
    `kcadm.sh config credentials --server ${server} --realm master --user admin --password admin`,
    `kcadm.sh create realms -b '${JSON.stringify(REALM)}'`,
    `CONSOLE_URL=${url}`,
    /## Let people sign on.*?```sh.*?\n(.*?)```/s.exec(guide)![1],
  ];
  await runProgram("bash", ["-ec", script.join("\n")]);
  return `${server}/realms/shop`;
}

/** Another sign-on begins meanwhile with the same cookies, as in a second tab. */
async function signOn(page: Page, name: string): Promise<Page> {
  const { origin } = new URL(page.url());
  await page.getByRole("button", { name: "single sign-on" }).click();
  await page.locator("#username").fill(name);
  await page.request.get(`${origin}/v1/sign-on`, { maxRedirects: 0 });
  await page.locator("#password").fill(PASSWORD);
  await page.getByRole("button", { name: "Sign In" }).click();
  await page.getByRole("button", { name, exact: true }).waitFor();
  return page;
}

Deno.test(`An administrator from Keycloak gives a group one topic${WHY_SKIPPED}`, {
  ignore: BROWSER_PATH === null,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const [port, raftPort] = findFreePorts(2);
  const url = `http://localhost:${port}/`;
  const issuerUrl = await startKeycloak(cleanup, {
    folder,
    url,
  });
  const flags =
    `--node-id 1 --data-dir ${folder}/node --client-port ${port} --raft-port ${raftPort} --audit-log ${folder}/audit ` +
    `--oidc-issuer ${issuerUrl} --oidc-audience walrus --oidc-groups-claim realm_access.roles ` +
    `--oidc-client-id walrus-console --oidc-console-url ${url}`;
  const node = startProgram([
    Deno.execPath(),
    "run",
    "-A",
    `${ROOT}/main.ts`,
    "serve",
    ...flags.split(" "),
  ], () => {});
  cleanup.defer(() => node.kill("SIGKILL"));
  const succeeds = async (line: string) =>
    (await walrus(["cli", "--data-dir", `${folder}/node`, ...line.split(" ")])).code === 0;
  await until("the node has started", () => succeeds("grant group:oidc:admins alter cluster"));
  for (const line of ["register orders", "register salaries", "put orders green-tea"]) {
    assert.ok(await succeeds(line));
  }
  await withBrowser(async (browser) => {
    const eve = await signOn(await browser.open(url), "eve");
    await eve.getByText("lacks the claim realm_access.roles").waitFor();
    await assertUsable(eve, "no-claim");
    const bob = await signOn(await browser.open(url), "bob");
    await bob.getByText("Your groups are group:oidc:devs").waitFor();
    await assertUsable(bob, "no-rights");

    const ann = await signOn(await browser.open(`${url}#/users`), "ann");
    const dialog = ann.getByRole("dialog");
    await ann.getByRole("button", { name: "Grant access" }).click();
    await dialog.getByLabel("Name").fill("group:oidc:devs");
    await dialog.getByRole("textbox", { name: "Topic" }).fill("orders");
    await assertUsable(ann, "grant-access");
    await dialog.getByRole("button", { name: "Grant" }).click();
    await ann.getByRole("cell", { name: "topic orders", exact: true }).waitFor();

    await bob.reload();
    await bob.getByRole("link", { name: "orders" }).click();
    await bob.getByText("green-tea").waitFor();
    await assertUsable(bob, "one-topic");
    assert.equal(
      await bob.evaluate(async () => (await fetch("v1/topics/salaries/messages")).status),
      403,
    );
  });
  assert.match(
    await Deno.readTextFile(`${folder}/audit`),
    /grant.*oidc:[\da-f-]{36}\W+displayName\W+ann/,
  );
});
