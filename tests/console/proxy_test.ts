/**
 * Tests the web console behind real proxies, with the documented proxy configurations.
 */

import assert from "node:assert/strict";
import { findFreePorts } from "../../tools/local/mod.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { apiPath } from "../../client/common/api_path.ts";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { withCluster } from "../cluster/mod.ts";
import { documentedSettings, type ProxyProgram, withProxyProcess } from "../cluster/proxy.ts";
import { whyNotInstalled } from "../helpers/world/mod.ts";
import { BROWSER_PATH, type TestBrowser, WHY_SKIPPED, withBrowser } from "./browser.ts";
import { usersBy } from "../helpers/users.ts";

const NAME = "console.example.com";

interface Proxy {
  readonly title: string;
  readonly program: ProxyProgram;
  readonly path: string;
  readonly isEncrypted: boolean;
  /** Derives the test's configuration from the documented one. */
  readonly settingsOf: (documented: string) => string;
}

const PROXIES: readonly Proxy[] = [
  {
    title: "nginx without any settings, by plain HTTP",
    program: "nginx",
    path: "/",
    isEncrypted: false,
    settingsOf: () => "server { listen 443; location / { proxy_pass http://db1:8080; } }",
  },
  {
    title: "nginx with HTTPS, below a path",
    program: "nginx",
    path: "/walrus/",
    isEncrypted: true,
    settingsOf: (documented) => documented,
  },
  {
    title: "nginx as 0.6.0 documented it",
    program: "nginx",
    path: "/walrus/",
    isEncrypted: false,
    settingsOf: () => "server { listen 443; location /walrus/ { proxy_pass http://db1:8080/; } }",
  },
  {
    title: "HAProxy with HTTPS, below a path",
    program: "haproxy",
    path: "/walrus/",
    isEncrypted: true,
    settingsOf: (documented) => documented,
  },
];

for (const proxy of PROXIES) {
  const missing = whyNotInstalled(proxy.program, "openssl");
  const why = missing === null ? WHY_SKIPPED : ` (skipped: ${missing})`;
  Deno.test({
    name: `The console works behind ${proxy.title}${why}`,
    ignore: missing !== null || BROWSER_PATH === null,
    // Playwright's process and timers briefly outlive the test.
    sanitizeOps: false,
    sanitizeResources: false,
    fn: () =>
      withCluster({}, async ({ clientPorts, nodes: [node] }) => {
        const { clientAddress, options: { dataDir } } = node!;
        const password = readOwnerToken(dataDir);
        await using owner = await WalrusClient.connect(clientAddress, {
          ...LONG_TIMEOUT,
          password,
        });
        await usersBy(owner).setPassword("carol", "sesame");
        const cluster = { resource: "cluster", name: "" } as const;
        await usersBy(owner).grant("carol", [{ operation: "alter", ...cluster }]);
        await withProxy(
          proxy,
          clientPorts[0]!,
          (address) => withBrowser((browser) => useConsole(browser, address, owner)),
        );
      }, { nodes: 1 }),
  });
}

async function useConsole(
  browser: TestBrowser,
  address: string,
  owner: WalrusClient,
): Promise<void> {
  const page = await browser.open(address);
  await page.getByLabel("User").fill("carol");
  await page.getByLabel("Password", { exact: true }).fill("sesame");
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByRole("button", { name: "New topic" }).click();
  await page.getByRole("dialog").getByLabel("Name").fill("orders");
  await page.getByRole("dialog").getByRole("button", { name: "Create" }).click();
  await page.getByRole("button", { name: "Live" }).click();
  await page.getByRole("button", { name: "Pause" }).waitFor();
  await owner.put("orders", "fresh from the oven");
  await page.getByRole("row").filter({ hasText: "fresh from the oven" }).waitFor();
  await page.reload();
  await page.getByRole("button", { name: "carol" }).waitFor();
  const location = await page.evaluate(async () => {
    const headers = { "content-type": "application/json" };
    const body = JSON.stringify({ name: "bills" });
    const { headers: answer, url } = await fetch("v1/topics", { method: "POST", headers, body });
    const created = new URL(answer.get("location")!, url);
    return { href: created.href, status: (await fetch(created)).status };
  });
  assert.deepEqual(location, { href: `${address}v1/topics/bills`, status: 200 });
  await deleteHostileGroup(page, { address, owner });
  await page.getByRole("button", { name: "carol" }).click();
  await page.getByLabel("User").waitFor();
  assert.deepEqual(browser.problems, []);
}

async function deleteHostileGroup(
  page: Awaited<ReturnType<TestBrowser["open"]>>,
  { address, owner }: { address: string; owner: WalrusClient },
): Promise<void> {
  const name = "app-/../../topics/orders";
  const commit = { topic: "orders", offsets: [{ partition: 0, offset: 1 }] };
  await owner.http(`POST ${apiPath(["groups", name, "offsets"])}`, commit);
  await page.goto(`${address}#/topics/a%2F..%2Forders`);
  await page.getByText("Page not found").waitFor();
  await page.goto(`${address}#/groups`);
  await page.getByRole("link", { name }).click();
  await page.getByRole("button", { name: "Delete" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await page.waitForURL(/#\/groups$/);
  await assert.rejects(owner.http(`GET ${apiPath(["groups", name])}`), { code: "unknownGroup" });
  await owner.http("GET /v1/topics/orders");
}

/** Runs a proxy in front of a node. `use` receives the public address. */
async function withProxy(
  { isEncrypted, path, program, settingsOf }: Proxy,
  nodePort: number,
  use: (address: string) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-proxy-" });
  const [port] = findFreePorts(1) as [number];
  const node = `127.0.0.1:${nodePort}`;
  const settings = await documentedSettings(program, { change: settingsOf, folder, node, port });
  try {
    await withProxyProcess(
      { folder, port, program, settings },
      () => use(`http${isEncrypted ? "s" : ""}://${NAME}:${port}${path}`),
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}
