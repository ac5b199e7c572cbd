/**
 * Takes the README's picture of the web console: a search for failed orders on three real nodes.
 *
 * Usage: deno task readme:picture
 *
 * @module
 */

import { WalrusClient } from "../../client/mod.ts";
import { withCluster } from "../cluster/mod.ts";
import { withBrowser } from "./browser.ts";

const PICTURE = `${import.meta.dirname}/../../docs/images/console.png`;
const ORDERS = 6000;
const CITIES = ["Lisbon", "Nairobi", "Osaka", "Oslo", "Quito", "Toronto", "Wellington"];

function orderOf(index: number) {
  const order = {
    id: 48_000 + index,
    status: index % 97 === 0 ? "failed" : "paid",
    total: (index * 7919 % 20_000) / 100,
    city: CITIES[index % CITIES.length],
    items: [{ sku: `SKU-${index % 53}`, count: 1 + index % 3 }],
  };
  return {
    key: `user-${index * 31 % 900}`,
    value: JSON.stringify(order),
    headers: [{ name: "trace-id", value: (index * 2_654_435_761).toString(16) }],
    timestamp: new Date(Date.now() - (ORDERS - index) * 137).toISOString(),
  };
}

await withCluster({}, ({ clientPorts: [port] }) =>
  withBrowser(async (browser) => {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`);
    await client.createTopic("orders", { partitions: 3, settings: { "retention.ms": "7d" } });
    await client.http(
      "POST /v1/topics/orders/messages",
      Array.from({ length: ORDERS }, (_, index) => orderOf(index)),
    );
    const search = "field=status%3Dfailed&column=total&column=city";
    const page = await browser.open(`http://127.0.0.1:${port}/#/topics/orders?${search}`, {
      width: 1440,
    });
    await page.getByText("0/s").waitFor();
    await page.getByRole("row", { name: /Osaka/ }).last().click();
    await page.getByText("trace-id").waitFor();
    await page.screenshot({ path: PICTURE, animations: "disabled" });
  }));
