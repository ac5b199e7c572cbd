/**
 * The logic of a shop: an order is accepted, waits for a moment, and is then paid.
 *
 * @module
 */

import type { WalrusClient } from "@walrus/walrus/client";

export interface Order {
  id: string;
  item: string;
  cents: number;
}

export interface Status extends Order {
  state: "accepted" | "paid" | "failed";
}

const RETRY = { attempts: 3, backoffMs: 200 };
const PAYMENT_DELAY_MS = 500;

export async function createTopics(client: WalrusClient): Promise<void> {
  await client.createTopic("orders", { partitions: 3 });
  await client.createTopic("payments");
  await client.createTopic("status", { settings: { "cleanup.policy": "compact" } });
}

export async function placeOrders(client: WalrusClient, orders: Order[]): Promise<void> {
  await client.produceMany(
    "orders",
    orders.map((order) => ({ key: order.id, value: order, headers: { source: "web" } })),
  );
}

export async function statusOf(client: WalrusClient, id: string): Promise<Status | undefined> {
  return (await client.lookup("status", id))?.json();
}

/** A consumer group. However many copies run, each order gets exactly one payment job. */
export async function acceptOrders(client: WalrusClient): Promise<void> {
  await client.tail("orders", { group: "checkout" }).each(async (message) => {
    const order = message.json<Order>();
    await client.transaction((transaction) => {
      transaction.put("status", { key: order.id, value: { ...order, state: "accepted" } });
      transaction.put("payments", { value: order, delayMs: PAYMENT_DELAY_MS });
    }, { message });
  });
}

/** A worker. A job may run twice, so `charge` should use the order's id as its idempotency key. */
export async function chargeOrders(
  client: WalrusClient,
  charge: (order: Order) => unknown,
): Promise<void> {
  await client.queue("payments", "chargers", { retry: RETRY }).each(async (job) => {
    const order = job.json<Order>();
    const report = (state: Status["state"]) =>
      client.produce("status", { key: order.id, value: { ...order, state } });
    try {
      await charge(order);
    } catch (error) {
      if (job.isLastAttempt) await report("failed");
      throw error;
    }
    await report("paid");
  }, { concurrency: 10 });
}
