/// <reference lib="dom" />

/**
 * Finds, shares, downloads and sends messages in the web console, with a real browser and a real
 * cluster.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readXlsx } from "hucre/xlsx";
import type { Locator } from "../tools/playwright.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { Message, MessagePage } from "../../server/protocols/http/api.ts";
import {
  openTransaction,
  type RunningCluster,
  stepsOf,
  walrus,
  withCluster,
} from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { usersBy } from "../helpers/users.ts";
import {
  assertUsable,
  BROWSER_PATH,
  type TestBrowser,
  WHY_SKIPPED,
  withBrowser,
} from "./browser.ts";
import { realLogFiles } from "../helpers/real_logs.ts";

const LOG = realLogFiles().find((path) => path.includes("OpenSSH")) ??
  new URL("../../docs/reference/kafka-compatibility.md", import.meta.url);
const ORDERS = 3000;
/** Order `n` has a timestamp `n` minutes after this one. */
const FIRST_MS = (Math.floor(Date.now() / 60_000) - ORDERS) * 60_000;
const HOSTILE = `=it's "$(exit 1)" \`id\` \\' \\\\ !! %s é\n; exit 1 #\\`;
const UUID = "123e4567-e89b-12d3-a456-426614174000";
const AVRO = Uint8Array.fromHex("00000000070a416c696365f601");
/** Values that a spreadsheet, or a writer of its files, tends to change. */
const CELLS = [
  ...["1234567890123456789", "01067", "+4915112345678", "=1+1", "- buy milk", " é😀\t<&> "],
  ...["one\r\ntwo\nthree", "a bell \x07 and an \x1b[0m escape", "_x0041_ \uffff", "constructor"],
  "x".repeat(32_767),
];
const PASSWORD = "open 'sesame'";

Deno.test({
  name: `The console finds, shares, downloads and sends messages${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: (t) =>
    withCluster({}, (running) => withBrowser((browser) => useMessages(t, running, browser))),
});

async function fill(client: WalrusClient): Promise<void> {
  await client.createTopic("orders", { partitions: 3 });
  await Promise.all(Array.from({ length: ORDERS }, (_, id) =>
    client.produce(`orders/${id % 3}`, {
      key: `customer-${id % 100}`,
      value: JSON.stringify({
        id,
        status: id % 2 ? "paid" : "open",
        items: [{ sku: "BOX" }, { sku: `sku${id % 500}` }],
      }),
      headers: [{ name: "trace-id", value: `7f-${id}-c` }],
      timestampMs: FIRST_MS + id * 60_000,
    })));
  await client.createTopic("accounts", { settings: { "cleanup.policy": "compact" } });
  const headers = [{ name: "request", value: Uint8Array.fromHex(UUID.replaceAll("-", "")) }];
  await client.produce("accounts", [
    { key: Uint8Array.fromHex("0000000000001267"), value: AVRO, headers },
    { key: Uint8Array.fromHex("7fffffffffffffff"), value: Uint8Array.fromHex("400921f9f01b866e") },
  ]);
  await client.register("odd");
  await client.produce("odd", {
    key: HOSTILE,
    value: `${HOSTILE}\x03\x7f`,
    headers: Array.from(
      { length: 12 },
      (_, at) => ({ name: `__dlq.errors.delivery.count.${at}`, value: AVRO }),
    ),
  });
}

async function useMessages(
  t: Deno.TestContext,
  { nodes }: RunningCluster,
  browser: TestBrowser,
): Promise<void> {
  const step = stepsOf(t);
  const { clientAddress, options: { dataDir } } = nodes[0]!;
  await using client = await WalrusClient.connect(clientAddress, {
    ...LONG_TIMEOUT,
    password: readOwnerToken(dataDir),
  });
  await fill(client);
  const page = await browser.open(`http://${clientAddress}/`);
  const clipboard = await browser.open(`http://${clientAddress}/`);
  for (const each of [page, clipboard]) {
    await each.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  }
  const dialog = page.getByRole("dialog");
  const details = page.getByRole("complementary");
  const result = page.getByRole("group", { name: "Result" });
  const button = (name: string, parent: Pick<Locator, "getByRole"> = page) =>
    parent.getByRole("button", { name, exact: true });
  const row = (text: string | RegExp) => page.getByRole("row").filter({ hasText: text });
  const found = (count: number, scanned = "3,000") =>
    page.getByText(`${count} found in ${scanned} messages`, { exact: true }).waitFor();
  const open = async (path: string) => {
    await page.goto("about:blank");
    await page.goto(`http://${clientAddress}/#/topics/${path}`);
  };
  const copy = async (name: string) => {
    const group = dialog.getByRole("group", { name, exact: true });
    await button("Copy", group).click();
    await button("Copied", group).waitFor();
    return await clipboard.evaluate(() => navigator.clipboard.readText());
  };
  const download = async (trigger: Locator) => {
    const [file] = await Promise.all([page.waitForEvent("download"), trigger.click()]);
    return await Deno.readFile(await file.path());
  };
  const latest = async (topic: string) =>
    (await client.http<MessagePage>(`GET /v1/topics/${topic}/messages`)).messages;

  await step("finds log lines, and never calls a loading topic empty", async () => {
    const lines = Deno.readTextFileSync(LOG).split("\n");
    await client.register("logs");
    await client.produce("logs", lines);
    const shown = await page.evaluateHandle(() => {
      const texts: string[] = [];
      new MutationObserver(() => texts.push(document.body.innerText)).observe(document.body, {
        childList: true,
        subtree: true,
      });
      return texts;
    });
    await page.getByRole("link", { name: "logs" }).click();
    await page.getByText("200 messages shown").waitFor();
    assert.doesNotMatch((await shown.jsonValue()).join(), /No messages/);
    await page.getByRole("searchbox").fill("SESSION");
    await found(
      lines.filter((line) => /session/i.test(line)).length,
      lines.length.toLocaleString("en"),
    );
  });

  await step("finds a trace id with the keyboard, and links to its message", async () => {
    await open("orders?filter=F-417");
    await found(1);
    await open("orders");
    await button("Header").press("Enter");
    await page.keyboard.type("trace-id");
    await page.keyboard.press("Tab");
    await page.keyboard.type("7f-417-c");
    await assertUsable(page, "header");
    await page.keyboard.press("Enter");
    await found(1);
    await button("Header").and(page.locator(":focus")).waitFor();
    await page.getByRole("grid").press("ArrowDown");
    await row("id417").getByText("customer-17").waitFor();
    await assertUsable(page, "details");
    await button("Share", details).press("Enter");
    await open((await copy("Link")).replace(`http://${clientAddress}/#/topics/`, ""));
    await details.getByText("7f-417-c").waitFor();
    await button("Find messages with this key").click();
    await found(30);
    await open("orders?partition=0&from=1000&open=1");
    await page.getByText("There is no message at offset 1,000.").waitFor();
  });

  await step("finds a field in an array, adds columns, and links to the search", async () => {
    await open("orders");
    await button("JSON field").click();
    await dialog.getByLabel("Field").fill("items.sku");
    await dialog.getByLabel("Value").fill("sku17");
    await assertUsable(page, "field");
    await button("Search").click();
    await found(6);
    await button("Columns").click();
    for (const name of ["items.sku", "header:trace-id"]) await dialog.getByLabel(name).check();
    await assertUsable(page, "columns");
    await button("Apply").click();
    await button("Share").click();
    await open((await copy("Link")).split("#/topics/")[1]!);
    await found(6);
    await row("7f-517-c").getByRole("gridcell", { name: "BOX, sku17" }).waitFor();
    await assertUsable(page, "result");
  });

  await step("finds only a time range, as do its commands", async () => {
    await open("orders");
    await button("Time range").click();
    for (const [label, id] of [["Since", 1000], ["Until", 1010]] as const) {
      const time = new Date(FIRST_MS + id * 60_000).toLocaleString("sv");
      await dialog.getByLabel(label).fill(time.replace(" ", "T").slice(0, 16));
    }
    await assertUsable(page, "range");
    await button("Search").click();
    // The search reads all 2,000 messages from the start of the range, as a late one could be
    // anywhere. If it takes several pages, these skip what earlier ones have read ahead.
    await page.getByText(/^10 found in (2,000|1,\d{3}|\d{2,3}) messages$/).waitFor();
    await button("Share").click();
    const ids = Array.from({ length: 10 }, (_, at) => 1000 + at);
    assert.deepEqual(idsOf(await run(await copy("Read with curl and jq"))), ids);
    const values = parseLines<{ id: number }>(await run(await copy("Read the values with kcat")));
    assert.deepEqual(values.map(({ id }) => id).sort(), ids);
    await assertUsable(page, "share-search");
  });

  await step("downloads a result of several pages", async () => {
    await open("orders?field=status%3Dpaid");
    await button("Download").click();
    await dialog.getByRole("combobox").selectOption("all");
    await assertUsable(page, "download");
    const ids = Array.from({ length: ORDERS / 2 }, (_, at) => 2 * at + 1);
    const lines = parseLines<{ text: string }>(await download(button("Download", dialog)));
    assert.deepEqual(lines.map(({ text }) => JSON.parse(text).id), ids);
    await button("Share").click();
    assert.deepEqual(idsOf(await run(await copy("Read with curl and jq"))), ids);
  });

  await step("stops a search, and continues it", async () => {
    await page.route(/key=customer-7/, () => {});
    await open("orders?key=customer-7");
    await Promise.all([
      page.waitForEvent("requestfailed", (request) => request.url().includes("key=")),
      button("Stop searching").click(),
    ]);
    await page.getByText("Search stopped").waitFor();
    await page.unrouteAll();
    await button("Continue searching").click();
    await found(30);
  });

  await step("shows, finds and saves binary data", async () => {
    await open("accounts/keys");
    await row("9223372036854775807").waitFor();
    await assertUsable(page, "keys");
    await row("4711").getByRole("link", { name: "Messages" }).click();
    await found(1, "2");
    await button("key 4711").click();
    await button("Columns").click();
    await dialog.getByLabel("Show values as").selectOption("Float");
    await button("Apply").click();
    await row("3.14159").waitFor();
    await row(/4711.*schema id 7/).click();
    await details.getByText(UUID).waitFor();
    await assertUsable(page, "binary");
    await details.getByLabel("Show Key as").selectOption("Hex");
    await details.getByText("00 00 00 00 00 00 12 67").waitFor();
    assert.deepEqual(await download(button("Save value")), AVRO);
    const saved = textOf(await download(button("Download", details)));
    assert.deepEqual(JSON.parse(saved), (await latest("accounts"))[0]);
  });

  await step("sends a file and a tombstone", async () => {
    await button("Resend").click();
    await dialog.getByText("File", { exact: true }).click();
    const buffer = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    await dialog.getByLabel("File to send").setInputFiles({
      name: "all.bin",
      mimeType: "",
      buffer,
    });
    await assertUsable(page, "file");
    await button("Send").click();
    await page.getByText("at offset 2").waitFor();
    assert.deepEqual((await latest("accounts")).at(-1)!.value, { base64: buffer.toBase64() });
    await dialog.getByText("Tombstone").click();
    await button("Send another").click();
    await page.getByText("at offset 3").waitFor();
    await open("accounts/keys");
    await row("9223372036854775807").waitFor();
    assert.equal(await row("4711").count(), 0);
  });

  await step("keeps Send in the window, and formulas out of a CSV file", async () => {
    await open("odd?partition=0&from=0&open=1");
    await button("Resend").click();
    await assertUsable(page, "resend");
    const { height, y } = (await button("Send").boundingBox())!;
    assert.ok(y + height < page.viewportSize()!.height);
    await page.keyboard.press("Escape");
    await button("Download", result).click();
    await dialog.getByText("CSV").click();
    assert.match(
      textOf(await download(button("Download", dialog))),
      /^"timestamp",.*\r\n"[^"]+","0","0","'=it's ""\$/,
    );
  });

  await step("downloads exact cells, and lines that put --json loads", async () => {
    const previousUrl = page.url();
    for (const topic of ["cells", "copy"]) await client.register(topic);
    await client.produce("cells", CELLS);
    await client.produce("cells", { key: AVRO, value: null, headers: [{ name: "", value: "" }] });
    const save = async (type: string) => {
      await button("Download", result).click();
      await dialog.getByText(type, { exact: true }).click();
      return await download(button("Download", dialog));
    };
    await open("cells");
    await row("no value").waitFor();
    const xlsx = await save("XLSX");
    if (Deno.args[0]) await Deno.writeFile(`${Deno.args[0]}/cells.xlsx`, xlsx);
    const rows = (await readXlsx(xlsx)).sheets[0]!.rows.slice(1);
    assert.deepEqual(rows.map((cells) => cells[4]), [...CELLS, ""]);
    assert.equal(rows.at(-1)![5], "yes");
    assert.equal((await save("CSV")).subarray(0, 3).toHex(), "efbbbf");
    await inFolder(async (folder) => {
      await Deno.writeFile(`${folder}/lines`, await save("JSON Lines"));
      const put = ["put", "copy", "--json", "--file", `${folder}/lines`];
      const { code, error } = await walrus(["cli", "--addr", clientAddress, ...put]);
      assert.equal(code, 0, error);
    });
    assert.deepEqual(await latest("copy"), await latest("cells"));
    await client.put("cells", "x".repeat(32_768));
    await open("cells");
    await row("no value").waitFor();
    await button("Download", result).click();
    await dialog.getByText("XLSX").click();
    await button("Download", dialog).click();
    await dialog.getByText("offset 12 of partition 0 has more than the 32,767").waitFor();
    await assertUsable(page, "too-long");
    await page.goto(previousUrl);
  });

  await step("resends an equal copy, and searches beyond a linked message", async () => {
    const previousUrl = page.url();
    await client.createTopic("copies", { partitions: 5 });
    await client.produce("copies/1", "elsewhere");
    const headers = [{ name: "", value: "nameless" }, { name: "null", value: null }];
    await client.produce("copies/3", { key: "", value: "a\r\nb\nc", headers });
    await open("copies?partition=3&from=0&open=1");
    await button("Resend").click();
    await button("Send").click();
    await page.getByText("partition 3 at offset 1").waitFor();
    await dialog.locator("textarea").fill("a\nb\nd");
    await button("Send another").click();
    await page.getByText("partition 3 at offset 2").waitFor();
    await assertUsable(page, "copy");
    const copies = (await latest("copies")).filter(({ partition }) => partition === 3);
    assert.deepEqual(
      copies.map(({ headers, key, value }) => ({ headers, key, value })),
      ["c", "c", "d"].map((end) => ({ headers, key: "", value: `a\r\nb\n${end}` })),
    );
    await page.keyboard.press("Escape");
    await row("a b d").click();
    assert.match(page.url(), /partition=3&from=2&open=1$/);
    await page.getByRole("searchbox").fill("elsewhere");
    await found(1, "4");
    await page.goto(previousUrl);
  });

  await step("lists a new message once after a start beyond the end", async () => {
    const previousUrl = page.url();
    await client.register("short");
    await open("short?from=500");
    await page.getByText("No messages here").waitFor();
    await button("Live").click();
    await client.put("short", "first");
    await row("first").first().waitFor();
    await client.put("short", "second");
    await row("second").first().waitFor();
    await page.getByText("2 messages shown").waitFor();
    await page.getByRole("searchbox").fill("second");
    await found(1, "2");
    await button("Pause").waitFor();
    await page.goto(previousUrl);
  });

  await step("reports messages that were deleted while the live view was hidden", async () => {
    const previousUrl = page.url();
    await client.register("expiring");
    await client.put("expiring", "seen");
    await open("expiring?live=1");
    await row("seen").waitFor();
    const hide = (isHidden: boolean) =>
      page.evaluate(async (value) => {
        Object.defineProperty(document, "hidden", { configurable: true, value });
        document.dispatchEvent(new Event("visibilitychange"));
        // The effect that closes the stream runs after the next frame.
        for (let i = 0; i < 3; i++) await new Promise(requestAnimationFrame);
      }, isHidden);
    await hide(true);
    for (const value of ["a", "b", "c", "kept"]) await client.put("expiring", value);
    await client.http("POST /v1/topics/expiring/trim", { offset: 4 });
    await hide(false);
    await row("kept").waitFor();
    await page.getByText("3 messages deleted before loading (partition/offset 0/1–3)").waitFor();
    // The next step continues on that page.
    await page.goto(previousUrl);
  });

  await step("says what an open transaction hides from a search and a download", async () => {
    const previousUrl = page.url();
    await client.register("pending");
    await client.put("pending", "before");
    await openTransaction(Number(clientAddress.split(":")[1]), { id: "etl", topic: "pending" });
    await client.put("pending", "needle");
    const hidden = "2 messages behind an open transaction (partition/offset 0/1–2)";
    for (const from of ["", "oldest"]) {
      await open(`pending?filter=needle&from=${from}`);
      await page.getByText("The search is incomplete").waitFor();
      await page.getByText(hidden).waitFor();
    }
    await button("Download", result).click();
    await download(button("Download", dialog));
    await dialog.getByText(`The file is incomplete: ${hidden}`).waitFor();
    await page.keyboard.press("Escape");
    // The producer's next transaction aborts this one.
    await openTransaction(Number(clientAddress.split(":")[1]), { id: "etl", topic: "logs" });
    await button("New messages").click();
    await row("needle").waitFor();
    await page.getByText(hidden).waitFor({ state: "detached" });
    await page.goto(previousUrl);
  });

  await step("counts the live messages that are too large for a condition", async () => {
    const previousUrl = page.url();
    await client.register("wide");
    await open("wide?field=a%3D1&live=1");
    await page.getByText("Waiting for messages").waitFor();
    await client.put("wide", JSON.stringify({ a: 1, b: Array(150_000).fill(0) }));
    await page.getByText("1 message too large for a condition").waitFor();
    await page.goto(previousUrl);
  });

  await step("lists and saves each partition despite late and future timestamps", async () => {
    const previousUrl = page.url();
    await client.createTopic("skewed", { partitions: 3 });
    const ids = Array.from({ length: 6000 }, (_, id) => id);
    const secondOf = (id: number) => id === 1501 ? id + 5 * 3600 : id % 100 === 99 ? id - 3600 : id;
    for (const partition of [0, 1, 2]) {
      await client.produce(
        `skewed/${partition}`,
        ids.filter((id) => id % 3 === partition)
          .map((id) => ({ value: `#${id}.`, timestampMs: FIRST_MS + 1000 * secondOf(id) })),
      );
    }
    await open("skewed");
    for (const id of [5996, 5997, 5998]) await row(`#${id}.`).waitFor();
    await open(`skewed?from=${new Date(FIRST_MS + 4_650_000).toISOString()}`);
    for (const id of [4650, 4651, 4652]) await row(`#${id}.`).waitFor();
    await button("Download", result).click();
    await dialog.getByRole("combobox").selectOption("all");
    const lines = parseLines<{ text: string }>(await download(button("Download", dialog)));
    assert.deepEqual(
      lines.map(({ text }) => parseInt(text.slice(1))).sort((a, b) => a - b),
      ids.filter((id) => secondOf(id) >= 4650),
    );
    await page.goto(previousUrl);
  });

  await step("copies commands that log in and quote a hostile message", async () => {
    await usersBy(client).setPassword("carol", PASSWORD);
    await usersBy(client).grant(
      "carol",
      (["read", "write"] as const).map((operation) => ({
        operation,
        resource: "topic",
        name: "odd",
      })),
    );
    const logIn = async () => {
      await page.getByLabel("User").fill("carol");
      await page.getByLabel("Password", { exact: true }).fill(PASSWORD);
      await button("Log in").click();
    };
    await page.reload();
    await logIn();
    await button("Share", details).click();
    const original = (await latest("odd"))[0]!;
    assert.deepEqual(JSON.parse(textOf(await run(await copy("Read with curl")))).messages, [
      original,
    ]);
    assert.equal(textOf(await run(await copy("Read the value with kcat"))), original.value);
    const send = await copy("Send a copy with curl");
    assert.match(send, /^[ -~\n]+$/);
    await run(send);
    assert.deepEqual(
      { ...(await latest("odd"))[1], offset: 0, timestamp: original.timestamp },
      original,
    );
    await assertUsable(page, "share-message");
    await page.keyboard.press("Escape");
    await button("Find messages with this key").click();
    await button("Share", result).click();
    assert.equal(parseLines(await run(await copy("Read with curl and jq"))).length, 2);

    // Without HTTPS, only localhost has the Clipboard API.
    await page.goto(page.url().replace("127.0.0.1", "db1.example.com"));
    await logIn();
    await button("Share").click();
    assert.equal(await copy("Link"), page.url());
  });

  assert.deepEqual(browser.problems, []);
}

async function run(command: string): Promise<Uint8Array> {
  const { code, stderr, stdout } = await new Deno.Command("sh", {
    args: ["-c", command],
    env: { WALRUS_PASSWORD: PASSWORD },
  }).output();
  assert.deepEqual({ command, code, stderr: textOf(stderr) }, { command, code: 0, stderr: "" });
  return stdout;
}

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

function parseLines<T>(bytes: Uint8Array): T[] {
  return textOf(bytes).trim().split("\n").map((line) => JSON.parse(line));
}

function idsOf(lines: Uint8Array): number[] {
  return parseLines<Message>(lines).map(({ value }) => JSON.parse(value as string).id);
}
