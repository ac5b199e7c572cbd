// Runs as: node member.js PACKAGE ADDRESS. It is a member of two groups: one prints each order, and one copies it.

import process from "node:process";

const [library, address] = process.argv.slice(2);
const { OffsetMismatchError, WalrusClient } = await import(`${library}/client`);
const client = await WalrusClient.connect(address, {
  user: "shop",
  password: "open sesame",
  clientId: "typescript",
});
process.once("SIGTERM", () => client.close());
await client.createTopic("orders");
await Promise.all([print(), copy()]);

async function print() {
  for await (const message of client.tail("orders", { group: "billing", autoCommit: true })) {
    process.stdout.write(`${message.text()}\n`);
  }
}

async function copy() {
  for await (const message of client.tail("orders", { group: "copier", autoCommit: true })) {
    await client.transaction(async (transaction) => {
      for (const each of [message, ...await transaction.read("orders")]) {
        transaction.put("copies", each);
      }
    }, { message }).catch((error) => {
      if (!(error instanceof OffsetMismatchError)) throw error;
    });
  }
}
