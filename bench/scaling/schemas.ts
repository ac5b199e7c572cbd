/**
 * `deno task benchmarks schemas [MESSAGES]`: searches the same orders by a nested field, in JSON and in Avro, in turns.
 * The default is a million messages. The processor time includes the node's sandbox.
 *
 * @module
 */

import avro from "avsc";
import { WalrusClient } from "../../client/mod.ts";
import type { MessagePage } from "../../server/protocols/http/api.ts";
import { withCluster } from "../../tests/cluster/mod.ts";
import { avroRecord, TestRegistry } from "../../tests/helpers/test_registry.ts";

const COUNT = Number(Deno.args[0] ?? 1e6);
const BATCH = 1000;
const ROUNDS = ["warm-up", "1", "2", "3"] as const;
const SCHEMA = avroRecord("Order", {
  id: "long",
  at: { type: "long", logicalType: "timestamp-millis" },
  status: "string",
  note: ["null", "string"],
  customer: avroRecord("Customer", { id: "int", city: "string" }),
  items: { type: "array", items: avroRecord("Item", { sku: "string", price: "double" }) },
});

function orderOf(id: number) {
  const items = [{ sku: `tea-${id % 97}`, price: 4.5 }, { sku: `cup-${id % 13}`, price: 12.25 }];
  return { id, at: 1.8e12 + id, status: "paid", note: null, customer: { id, city: "Oslo" }, items };
}

/** Returns the processor time of a process and its children. */
function cpuSecondsOf(pid: string): number {
  const [user, system] = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1]!.split(" ")
    .slice(11);
  const children = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? [];
  return [...children].reduce(
    (sum, child) => sum + cpuSecondsOf(child),
    (Number(user) + Number(system)) / 100,
  );
}

async function measure(client: WalrusClient, { pid, topic }: { pid: string; topic: string }) {
  const startMs = performance.now();
  const startCpu = cpuSecondsOf(pid);
  let found = 0;
  let page: MessagePage | undefined;
  while (!page?.isEnd) {
    const start = page ? `after=${page.after}` : "offset=0";
    page = await client.http<MessagePage>(
      `GET /v1/topics/${topic}/messages?decode=${topic === "avro"}&field=customer.id=7&${start}`,
    );
    found += page.messages.length;
  }
  if (found !== 1) throw new Error(`found ${found} messages in ${topic}`);
  const rate = Math.round(1000 * COUNT / (performance.now() - startMs));
  return {
    rate,
    text: `${topic} ${rate}/s, ${(cpuSecondsOf(pid) - startCpu).toFixed(1)} s of CPU`,
  };
}

async function main(): Promise<void> {
  await using registry = new TestRegistry();
  const frame = registry.add("avro-value", SCHEMA);
  const type = avro.Type.forSchema(SCHEMA as avro.Schema);
  await withCluster({ WALRUS_SCHEMA_REGISTRY: registry.url }, async ({ nodes: [node] }) => {
    await using client = await WalrusClient.connect(node!.clientAddress);
    for (const topic of ["avro", "json"]) await client.register(topic);
    for (let first = 0; first < COUNT; first += BATCH) {
      const orders = Array.from({ length: BATCH }, (_, i) => orderOf(first + i));
      await client.produce("avro", orders.map((order) => frame(...type.toBuffer(order))));
      await client.produce("json", orders.map((order) => JSON.stringify(order)));
    }
    for (const round of ROUNDS) {
      const pid = `${node!.pid}`;
      const plain = await measure(client, { pid, topic: "json" });
      const decoded = await measure(client, { pid, topic: "avro" });
      process.stdout.write(
        `${round}: ${plain.text}; ${decoded.text}; ratio ${
          (decoded.rate / plain.rate).toFixed(2)
        }\n`,
      );
    }
  }, { nodes: 1 });
}

if (import.meta.main) await main();
