// Usage: client.js PACKAGE ADDRESS. Produces a message, and prints its topic and its consumed value.

import process from "node:process";

const { WalrusClient } = await import(`${process.argv[2]}/client`);
const client = await WalrusClient.connect(process.argv[3], { connectTimeoutMs: 60_000 });
await client.createTopic("orders", { partitions: 2 });
await client.produce("orders", { key: "k", value: "3 apples" });
const [{ name }] = (await client.http("GET /v1/topics")).topics;
for await (
  const { value } of client.tail(name, { group: "billing", autoCommit: true, follow: false })
) {
  process.stdout.write(`${name}: ${new TextDecoder().decode(value)}\n`);
}
await client.close();
