/**
 * Tests single sign-on with a real provider and browser. nginx serves the console below a path, and
 * sends the start of the sign-on, its callback, and all other requests to three different nodes.
 */

import assert from "node:assert/strict";
import type { Page } from "../tools/playwright.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { withCluster } from "../cluster/mod.ts";
import { withProxyProcess } from "../cluster/proxy.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { CLIENT_SECRET, OidcProvider } from "../helpers/oidc_provider.ts";
import { usersBy } from "../helpers/users.ts";
import { whyNotInstalled } from "../helpers/world/mod.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

const MISSING = whyNotInstalled("nginx");
const PASSWORD = "a long cluster password";

const SKIP_NOTE = MISSING === null ? WHY_SKIPPED : ` (skipped: ${MISSING})`;
Deno.test({
  name: `A person signs on to the console until the provider disables them${SKIP_NOTE}`,
  ignore: MISSING !== null || BROWSER_PATH === null,
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: async () => {
    await using stack = new AsyncDisposableStack();
    const folder = stack.adopt(
      await Deno.makeTempDir(),
      (path) => Deno.remove(path, { recursive: true }),
    );
    // The provider is on 127.0.0.1, so its callback comes from another site.
    const port = findFreePorts(1)[0]!;
    const url = `http://localhost:${port}/walrus/`;
    const people = new Set(["ann"]);
    await using provider = await startProvider(url, people);
    await Deno.writeTextFile(`${folder}/secret`, CLIENT_SECRET);
    await Deno.writeTextFile(`${folder}/password`, PASSWORD);
    const environment = {
      WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
      WALRUS_AUDIT_LOG: `${folder}/audit`,
      WALRUS_OIDC_ISSUER: provider.issuer,
      WALRUS_OIDC_AUDIENCE: "walrus",
      WALRUS_OIDC_CLIENT_ID: "console",
      WALRUS_OIDC_CLIENT_SECRET_FILE: `${folder}/secret`,
      WALRUS_OIDC_CONSOLE_URL: url,
      WALRUS_OIDC_SESSION_LIFETIME: "20s",
    };
    await withCluster(environment, async ({ clientPorts, nodes: [node] }) => {
      await using owner = await WalrusClient.connect(node!.clientAddress, {
        ...LONG_TIMEOUT,
        password: readOwnerToken(node!.options.dataDir),
      });
      await usersBy(owner).grant("group:oidc:admins", [{
        operation: "alter",
        resource: "cluster",
        name: "",
      }]);
      const locations = ["", "v1/sign-on", "v1/sign-on-callback"].map((path, i) =>
        `location /walrus/${path} { proxy_pass http://127.0.0.1:${clientPorts[i]}/${path}; }`
      );
      const allLocations = locations.join(" ");
      const settings =
        `server { listen ${port}; proxy_set_header Host $http_host; ${allLocations} }`;
      await withProxyProcess(
        { folder, port, program: "nginx", settings },
        () =>
          withBrowser(async (browser) => {
            const page = await browser.open(`${url}#/topics`);
            await signOn(page, url);
            assert.match(await Deno.readTextFile(`${folder}/audit`), /create topic.*oidc:ann/);
            await attack(page, url);

            // An expired session is renewed without a question, until the provider refuses.
            await page.waitForRequest(/sign-on-callback/);
            await page.getByRole("button", { name: "oidc:ann" }).waitFor();
            people.clear();
            await page.waitForRequest(/\/auth\?/);
            await page.waitForLoadState();
            const cookie = await cookiesOf(page);
            assert.match(
              await (await fetch(`${url}v1/session`, { headers: { cookie } })).text(),
              /"user":null/,
            );

            await provider.stop();
            const other = await browser.open(url);
            await other.getByLabel("Password", { exact: true }).fill(PASSWORD);
            await other.getByRole("button", { name: "Log in" }).click();
            await other.getByRole("link", { name: "orders" }).waitFor();
            assert.deepEqual(browser.problems, []);
          }),
      );
    }, { access: { password: PASSWORD } });
  },
});

function startProvider(url: string, people: ReadonlySet<string>): Promise<OidcProvider> {
  // More groups than fit in a cookie.
  const groups = ["admins", ...Array.from({ length: 100 }, () => crypto.randomUUID())];
  return OidcProvider.start({
    audience: "walrus",
    tokenLifetimeSeconds: 60,
    clients: [{
      client_id: "console",
      grant_types: ["authorization_code"],
      response_types: ["code"],
      redirect_uris: [`${url}v1/sign-on-callback`],
    }],
    features: { devInteractions: { enabled: true } },
    configuration: {
      pkce: { required: () => true },
      claims: { openid: ["sub"], profile: ["groups"] },
      findAccount: (_: unknown, sub: string) =>
        people.has(sub) ? { accountId: sub, claims: () => ({ sub, groups }) } : undefined,
    },
  });
}

async function signOn(page: Page, url: string): Promise<void> {
  await page.route(/^https:/, (route) => route.abort()); // the provider's web font
  const button = page.getByRole("button", { name: "single sign-on" });
  await button.waitFor();
  await assertUsable(page, "sign-on");
  await button.click();
  await page.locator("[name=login]").fill("ann");
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByRole("button", { name: "New topic" }).click();
  assert.equal(page.url(), `${url}#/topics`);
  await page.getByRole("dialog").getByLabel("Name").fill("orders");
  await page.getByRole("dialog").getByRole("button", { name: "Create" }).click();
  await page.getByRole("button", { name: "Live" }).waitFor();
}

/** Runs sign-ons outside the browser, with its session at the provider. */
async function attack(page: Page, url: string): Promise<void> {
  const get = async (target: string, cookie = "") => {
    const response = await fetch(target, { redirect: "manual", headers: { cookie } });
    const { headers } = response;
    return {
      text: await response.text(),
      location: headers.get("location")!,
      cookie: headers.getSetCookie()[0]?.split(";")[0],
    };
  };
  const begin = async (target = "") => {
    const { cookie, location } = await get(`${url}v1/sign-on?page=${encodeURIComponent(target)}`);
    return { cookie: cookie!, callback: (await get(location, await cookiesOf(page))).location };
  };
  for (
    const target of ["https://evil.test", "//evil.test", "../../evil", "#\r\nLocation: //evil.test"]
  ) {
    const { callback, cookie } = await begin(target);
    assert.equal((await get(callback, cookie)).location, url);
  }
  const [first, second] = [await begin(), await begin()];
  assert.match((await get(first.callback)).text, /began in another browser/);
  assert.match((await get(first.callback, second.cookie)).text, /began in another browser/);
  const renamed = `${first.cookie.split("=")[0]}=${second.cookie.split("=")[1]}`;
  assert.match((await get(first.callback, renamed)).text, /unexpected.*state/);
  const stolen = second.callback.replace(/code=[^&]*/, /code=[^&]*/.exec(first.callback)![0]);
  assert.match((await get(stolen, second.cookie)).text, /invalid_grant/);
  const asSession = first.cookie.replace(/sign-on[^=]*/, new URL(url).port);
  assert.match((await get(`${url}v1/session`, asSession)).text, /"user":null/);
  assert.equal((await get(second.callback, second.cookie)).location, url);
  assert.match((await get(second.callback, second.cookie)).text, /invalid_grant/);
  // The replay has made the provider withdraw the consent.
  await page.goto(`${url}v1/sign-on`);
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByRole("button", { name: "oidc:ann" }).waitFor();
}

async function cookiesOf(page: Page): Promise<string> {
  return (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join("; ");
}
