/**
 * Loads each page of the web console in Chromium, from three nodes with 5,000 topics, 1,000 groups and 200 queues.
 *
 * Usage: `deno task benchmarks console`
 *
 * Prints the time from the start of a full page load until the page's data is visible.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { WalrusClient } from "../../client/mod.ts";
import { forEachConcurrently } from "../../server/common/mod.ts";
import { withCluster } from "../../tests/cluster/mod.ts";
import { withBrowser } from "../../tests/console/browser.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";

const TOPICS = 5000, GROUPS = 1000, QUEUES = 200;
const LOADS = 5;
/** Each route, with a text that appears when its data has arrived. */
const PAGES = {
  "topics": "topic-",
  "topics?sort=size": "topic-",
  "topics?search=4321": "topic-4321",
  "topics/topic-7": "payload",
  "topics/topic-7/consumers": "group-7",
  "topics/topic-7/settings": "retention.ms",
  "groups": "group-",
  "groups?sort=lag": "group-",
  "groups/group-7": "topic-7",
  "queues": "queue-",
  "queues/topic-7/queue-7": "payload",
  "transactions": "No open transactions",
  "cluster": "Node 3",
};

async function fill(client: WalrusClient): Promise<void> {
  await forEachConcurrently(Array(TOPICS).keys(), async (i) => {
    const topic = `topic-${i}`;
    await client.register(topic);
    await client.produce(topic, Array(10).fill("payload"));
    await client.commit(topic, 1, { group: `group-${i % GROUPS}` });
    if (i >= QUEUES) return;
    await client.http(`PUT /v1/topics/${topic}/queues/queue-${i}`, { settings: {} });
  }, { concurrency: 32 });
}

await withCluster({}, async ({ clientPorts: [port] }) => {
  await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
  await fill(client);
  await withBrowser(async (browser) => {
    const page = await browser.open(`http://127.0.0.1:${port}/`);
    for (const [route, text] of Object.entries(PAGES)) {
      const times: number[] = [];
      for (let i = 0; i < LOADS; i++) {
        await page.goto("about:blank");
        await page.goto(`http://127.0.0.1:${port}/#/${route}`, { waitUntil: "commit" });
        times.push(
          await page.evaluate(async (text) => {
            while (!document.querySelector("main")?.textContent?.includes(text)) {
              await new Promise(requestAnimationFrame);
            }
            return Math.round(performance.now());
          }, text),
        );
      }
      times.sort((a, b) => a - b);
      console.log(`${route.padEnd(28)} median ${times[LOADS >> 1]} ms, maximum ${times.at(-1)} ms`);
    }
  });
});
