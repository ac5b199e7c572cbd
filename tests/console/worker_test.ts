import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { QueueDetails } from "../../server/protocols/http/api.ts";
import { withCluster } from "../cluster/mod.ts";
import { blocksOf } from "../docs/doc_blocks.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

const DOCUMENT = new URL("../../docs/guides/workers.md", import.meta.url);

Deno.test({
  name: `The documented queue worker completes jobs in a browser${WHY_SKIPPED}`,
  ignore: BROWSER_PATH === null,
  // Playwright's process and timers briefly outlive the test.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: () =>
    withCluster({}, async ({ clientPorts: [port] }) => {
      await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
      await client.register("mails");
      await client.produce("mails", ["ada@example.com", "nobody"]);
      const blocks = blocksOf(await Deno.readTextFile(DOCUMENT));
      const { text } = blocks.find(({ language }) => language === "js")!;
      await withBrowser(async (browser) => {
        const page = await browser.open(`http://127.0.0.1:${port}/`);
        await page.evaluate(`(async () => {${text}})()`);
        assert.deepEqual(browser.problems, []);
      });
      const { partitions, retriedTotal } = await client.http<QueueDetails>(
        "GET /v1/topics/mails/queues/browser",
      );
      assert.deepEqual(
        { retriedTotal, startOffset: partitions[0]!.startOffset },
        { retriedTotal: 2, startOffset: 2 },
      );
    }, { nodes: 1 }),
});
