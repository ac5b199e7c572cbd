import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { ClientTable, CLOSED_ROWS_MAX, localClients } from "../reports/mod.ts";
import { ClientMeter } from "./client_meter.ts";

function send(clients: ClientTable, clientId: string, topics: readonly string[]): void {
  const meter = new ClientMeter(clients);
  meter.setName("http", clientId, "curl");
  meter.onRequest({ remote: "10.0.0.1:4711", user: null });
  for (const topic of topics) meter.onValues(topic, [new Uint8Array(100)]);
  meter.close();
}

Deno.test("A client that connects for each request has a rate, and later expires", async () => {
  const clock = new SimClock();
  const clients = new ClientTable(clock);
  const rates = () =>
    localClients({ clients, nodeId: 1 }, { limit: 9 }).clients.map(({ perSecond }) =>
      Math.round(perSecond.producedMessages)
    );
  for (let request = 1; request <= 450; request++) {
    send(clients, "cron", ["t", "t/1"]);
    await clock.runFor(100);
    if (request >= 10) assert.deepEqual(rates(), [20]);
  }
  await clock.runFor(20_000);
  assert.deepEqual(rates(), [0]);
  await clock.runFor(300_000);
  assert.deepEqual(rates(), []);
});

Deno.test("The table of clients is bounded, whatever they call themselves and their topics", () => {
  const clients = new ClientTable(new SimClock());
  const topics = Array.from({ length: 50 }, (_, i) => `t${i}`);
  for (let i = 0; i < 2 * CLOSED_ROWS_MAX; i++) send(clients, `${i}`.padEnd(30_000), topics);
  const rows = [...clients.rows.values()];
  assert.equal(rows.length, CLOSED_ROWS_MAX);
  assert.ok(rows.every(({ identity }) => identity.clientId.length === 100));
  assert.ok(rows.reduce((sum, { topics }) => sum + topics.size, 0) <= 18_000);
});
