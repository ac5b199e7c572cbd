/**
 * The driver of Walrus's own client. `application.ts` describes the arguments and the output.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import process from "node:process";
import { createInterface } from "node:readline";
import { type ReceivedMessage, WalrusClient } from "../../../client/mod.ts";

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

function deliver(topic: string, message: ReceivedMessage): void {
  const { offset, partition } = message;
  console.log(`consumed ${topic} ${Number(message.text())} ${partition} ${offset}`);
}

/** Two members run in one process, so that the order of the output is the order of processing. */
async function consume(): Promise<void> {
  const [plain, batching] = [await connect(), await connect()];
  const options = { group: user, autoCommit: true } as const;
  await Promise.all([
    ...topics.map(async (topic) => {
      for await (const message of plain.tail(topic, options)) deliver(topic, message);
    }),
    ...topics.map(async (topic) => {
      for await (const messages of batching.batches(topic, options)) {
        for (const message of messages) deliver(topic, message);
      }
    }),
  ]);
}

if (role === "produce") await produce();
else await consume();
