/**
 * The driver of Walrus's own client. `application.ts` describes the arguments and the output.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import process from "node:process";
import { createInterface } from "node:readline";
import { WalrusClient } from "../../../client/mod.ts";

/** They run in one process, so that the order of the output is the order of processing. */
const MEMBERS = 2;
const [user, role, addresses, authority, password, ...topics] = Deno.args;

function connect(): Promise<WalrusClient> {
  const tls = { authority: Deno.readTextFileSync(authority!) };
  return WalrusClient.connect(addresses!, { user: user!, password: password!, tls });
}

async function produce(): Promise<void> {
  const client = await connect();
  for await (const line of createInterface({ input: process.stdin })) {
    const [topic, key, value] = line.split(" ") as [string, string, string];
    client.produce(topic, { key, value }).then(
      () => console.log(`acked ${topic} ${Number(value)}`),
      (error) => console.log(`failed ${topic} ${Number(value)} ${error}`),
    );
  }
}

async function consume(): Promise<void> {
  const client = await connect();
  await Promise.all(topics.map(async (topic) => {
    for await (const message of client.tail(topic, { group: user, from: "earliest" })) {
      const { offset, partition } = message;
      console.log(`consumed ${topic} ${Number(message.text())} ${partition} ${offset}`);
    }
  }));
}

if (role === "produce") await produce();
else await Promise.all(Array.from({ length: MEMBERS }, consume));
