/**
 * Runs the shop and its page on a throwaway node, or on the cluster in `WALRUS_ADDR`.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage } from "node:http";
import process from "node:process";
import { json } from "node:stream/consumers";
import { WalrusClient } from "@walrus/walrus/client";
import { startWalrus } from "@walrus/walrus/testing";
import {
  acceptOrders,
  chargeOrders,
  createTopics,
  type Order,
  placeOrders,
  statusOf,
} from "./mod.ts";

const { PORT = "3000", WALRUS_ADDR } = process.env;
const origin = `http://localhost:${PORT}`;
await using node = WALRUS_ADDR ? null : await startWalrus({ args: ["--allow-origin", origin] });
await using client = await WalrusClient.connect(node?.address ?? WALRUS_ADDR!, {
  clientId: "shop",
});
await createTopics(client);

const walrus = `http://${client.address}`;
const page = await readFile(new URL("page.html", import.meta.url), "utf8");
const server = createServer((request, response) => {
  if (request.url === "/") return response.end(page.replaceAll("WALRUS_URL", walrus));
  serve(request).then(
    (body) => response.writeHead(body ? 200 : 404).end(JSON.stringify(body)),
    (error) => response.writeHead(500).end(error.message),
  );
}).listen(Number(PORT), "127.0.0.1", () => console.log(`Shop: ${origin}\nConsole: ${walrus}`));

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => client.close());
await Promise.all([acceptOrders(client), chargeOrders(client, charge)]);
server.close().closeAllConnections();

/** `POST /orders` and `GET /orders/ID`. */
async function serve(request: IncomingMessage): Promise<Order | undefined> {
  const [, resource, id] = request.url!.split("/");
  if (resource !== "orders") return undefined;
  if (id) return await statusOf(client, id);
  const order = { ...await json(request) as Order, id: randomUUID() };
  await placeOrders(client, [order]);
  return order;
}

/** Stands in for a payment provider. */
function charge({ cents }: Order): void {
  if (cents > 100_000) throw new Error("card declined");
}
