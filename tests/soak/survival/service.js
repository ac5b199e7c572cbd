// Usage: service.js PACKAGE ROLE ADDRESSES TOKEN_FILE. Runs a loop of the guides with default
// options. A value is "ID HANDLER_MS PADDING". Prints "done ID" after each message.

import process from "node:process";
import { setTimeout as delay } from "node:timers/promises";

const [name, role, addresses, tokenFile] = process.argv.slice(2);
const { OffsetMismatchError, WalrusClient } = await import(`${name}/client`);
const client = await WalrusClient.connect(addresses, { tokenFile });
process.once("SIGTERM", () => client.close());

const fieldsOf = (message) => message.text().split(" ", 2).map(Number);
const done = (message) => process.stdout.write(`done ${fieldsOf(message)[0]}\n`);
const sleeper = new Int32Array(new SharedArrayBuffer(4));
const block = (message) => Atomics.wait(sleeper, 0, 0, fieldsOf(message)[1]);
const options = { group: role, autoCommit: true };

const ROLES = {
  async member() {
    for await (const message of client.tail("input", options)) {
      block(message);
      done(message);
    }
  },
  async copier() {
    for await (const message of client.tail("input", options)) {
      await client.transaction(async (transaction) => {
        const messages = [message, ...await transaction.read("input")];
        for (const each of messages) {
          block(each);
          transaction.put("copies", each);
        }
      }, { message }).catch((error) => {
        if (!(error instanceof OffsetMismatchError)) throw error;
      });
    }
  },
  async worker() {
    await client.queue("input", role).each(async (job) => {
      await delay(fieldsOf(job)[1]);
      done(job);
    }, { concurrency: 10 });
  },
};
await ROLES[role]();
