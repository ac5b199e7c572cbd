/**
 * Tests schemas with a real Karapace, Confluent's Python serializers, curl and a browser. Set
 * `KARAPACE_PYTHON` to a Python with Karapace.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { findFreePorts } from "../../tools/local/mod.ts";
import { until, withCluster } from "../cluster/mod.ts";
import { clientSource } from "../cluster/programs.ts";
import { KARAPACE_PYTHON, startKarapace } from "../conformance/mirror/applications.ts";
import { inFolder, skippable } from "../helpers/world/mod.ts";
import { assertUsable, BROWSER_PATH, type TestBrowser, withBrowser } from "./browser.ts";

const PACKAGES = [
  "confluent-kafka[avro,protobuf,json,schemaregistry]==2.16.2",
  "grpcio-tools==1.86.1",
];
const ORDER = '"id":9007199254740993,"customer":{"city":"Riga"}';
const SENT = {
  avro: `{${ORDER},"total":0.10,"at":"2026-01-01T01:00:00.000001+01:00"}`,
  json: `{${ORDER}}`,
  protobuf: `{${ORDER}}`,
} as const;

async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args)).stdout;
}

Deno.test({
  ...skippable(
    "The console shows what Confluent's serializers write, and they read what curl sends",
    !KARAPACE_PYTHON
      ? "KARAPACE_PYTHON is not set"
      : BROWSER_PATH
      ? null
      : "Chromium is not installed",
  ),
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: () =>
    inFolder(async (folder) => {
      await run("python3", "-m", "venv", folder);
      await run(`${folder}/bin/pip`, "install", "-q", ...PACKAGES);
      const port = findFreePorts(1)[0]!;
      const registry = `http://127.0.0.1:${port}`;
      await withCluster({ WALRUS_SCHEMA_REGISTRY: registry }, async ({ nodes: [node] }) => {
        const addresses = node!.clientAddress;
        const url = `http://${addresses}/`;
        await using _karapace = startKarapace({ addresses }, port);
        await until(
          "Karapace has a primary",
          async () => (await (await fetch(`${registry}/master_available`)).json()).master_available,
        );
        const python = (step: string) =>
          run(
            `${folder}/bin/python`,
            clientSource("schemas.py"),
            step,
            addresses,
            registry,
            folder,
          );
        await python("write");
        await python("evolve");
        for (const [topic, json] of Object.entries(SENT)) {
          const messageType = topic === "protobuf" ? "/Order" : "";
          const target = `${url}v1/topics/${topic}/messages?valueSchema=latest${messageType}`;
          assert.match(
            await run("curl", "-s", "-d", json.replace('"Riga"', "7"), target),
            /"status":400.*city/,
          );
          assert.match(await run("curl", "-s", "-d", json, target), /"offset":2/);
        }
        const read = await python("read");
        assert.equal(read.match(/9007199254740993.*Riga/g)?.length, 3, read);
        assert.match(read, /Decimal\('0.10'\).*2026, 1, 1, 0, 0, 0, 1,/);
        await withBrowser((browser) => useConsole(browser, url));
      }, { nodes: 1 });
    }),
});

async function useConsole(browser: TestBrowser, url: string): Promise<void> {
  const page = await browser.open(url);
  const dialog = page.getByRole("dialog");
  const details = page.getByRole("complementary", { name: "Message" });
  const row = (hasText: string) => page.getByRole("row").filter({ hasText });
  for (const topic of ["protobuf", "json", "avro"]) {
    await page.goto(`${url}#/topics/${topic}`);
    await row("Köln").waitFor();
    await page.goto(`${url}#/topics/${topic}?field=customer.city%3DOslo&column=note`);
    await page.getByText("1 found in 3 messages").waitFor();
    await page.getByRole("gridcell", { name: "evolved", exact: true }).click();
    await details.getByText("9223372036854775807").waitFor();
  }
  await details.getByText("12345678901234567890.10").waitFor();
  await details.getByText("2026-01-02T03:04:05.678901Z").waitFor();
  await assertUsable(page, "decoded");
  await details.getByText("Hex", { exact: true }).click();
  await details.getByText("000000 00 00 00 00").waitFor();
  await details.getByRole("button", { name: /^Schema \d/ }).click();
  await dialog.getByRole("group", { name: "shop.Customer" }).waitFor();
  await assertUsable(page, "schema");
  await page.keyboard.press("Escape");

  await page.goto(`${url}#/topics/json`);
  await row("Köln").waitFor();
  await page.getByRole("button", { name: /^Send/ }).click();
  for (const [city, answer] of [["7", "$.customer.city"], ['"Bern"', "Stored in partition"]]) {
    await dialog.locator("textarea").fill(`{"customer":{"city":${city}}}`);
    await dialog.getByRole("button", { name: "Send", exact: true }).click();
    await dialog.getByText(answer!).waitFor();
  }
  await assertUsable(page, "send");
  assert.deepEqual(browser.problems, []);
}
