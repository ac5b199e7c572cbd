/**
 * Tests how the web console shows a mirror.
 */

import { WalrusClient } from "../../client/mod.ts";
import { MirrorOperator } from "../cluster/mirror_operator.ts";
import { type RunningCluster, withCluster } from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { assertUsable, BROWSER_PATH, WHY_SKIPPED, withBrowser } from "./browser.ts";

const ONE_NODE = { nodes: 1 };

Deno.test(
  `The console shows a mirror's time left, its stops and its topics${WHY_SKIPPED}`,
  { ignore: BROWSER_PATH === null },
  () =>
    withCluster({}, (from) => withCluster({}, (to) => testMirror(from, to), ONE_NODE), ONE_NODE),
);

async function testMirror(from: RunningCluster, to: RunningCluster): Promise<void> {
  await using source = await WalrusClient.connect(from.cluster.addresses, LONG_TIMEOUT);
  await source.register("orders");
  for (let i = 0; i < 300; i++) await source.produce("orders", "x".repeat(1000));
  await new MirrorOperator(to.cluster.addresses).run(
    `mirror start --from ${from.cluster.addresses} --max-rate 2000`,
  );
  await withBrowser(async (browser) => {
    const page = await browser.open(`http://${to.cluster.addresses}/#/cluster`);
    await page.getByText(/About .* left/).waitFor();
    await assertUsable(page, "mirror");
    await new MirrorOperator(from.cluster.addresses).run("topics delete orders");
    await source.register("orders");
    await page.locator(".mirror").getByText(/re-created.*mirror recopy orders/).waitFor();
    await assertUsable(page, "mirror-stopped");
    await page.locator(".mirror").getByRole("link", { name: "orders" }).click();
    await page.getByText("This topic is a read-only copy").waitFor();
  });
}
