/** Checks the table of ACLs in `queues.md` against a node. */

import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { ForbiddenError, WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder } from "../helpers/world/mod.ts";

const PAGE = new URL("../../docs/guides/queues.md", import.meta.url);
const QUEUE = "/v1/topics/t/queues/q";
const DEAD_LETTER_TOPIC = { "errors.deadletterqueue.topic.name": "dlq.t" };
const RESOURCES: Record<string, { resource: string; name: string }> = {
  topic: { resource: "topic", name: "t" },
  group: { resource: "group", name: "q" },
  "dead-letter topic": { resource: "topic", name: "dlq.t" },
};

/** By row. Each throws `ForbiddenError` if it lacks a right. */
const OPERATIONS: Record<string, (client: WalrusClient) => Promise<unknown>> = {
  async "Consume, cancel, purge, seek, redrive"(client) {
    await client.http(`POST ${QUEUE}/acquire?waitMs=0`);
    await client.queue("t", "q").cancel({ partition: 0, offset: 1000 });
    await client.http(`POST ${QUEUE}/purge`);
    await client.http(`POST ${QUEUE}/seek`, { to: "latest" });
    await client.http(`POST ${QUEUE}/redrive`);
  },
  "List jobs": (client) => client.http(`GET ${QUEUE}/jobs`),
  "Change settings": (client) => client.queue("t", "q").alterRetry({ attempts: 3 }),
  "Set the dead-letter topic": (client) =>
    client.http(`PUT ${QUEUE}`, { settings: DEAD_LETTER_TOPIC }),
  async "List the values of dead letters"(client) {
    const deadLetters = await Array.fromAsync(client.queue("t", "q").deadLetters());
    if (deadLetters[0]!.preview === null) throw new ForbiddenError("the value is hidden");
  },
  "Find dead letters by key": (client) => client.http(`GET ${QUEUE}/dead-letters?key=k`),
  "Delete the queue": (client) => client.http(`DELETE ${QUEUE}`),
};

async function documentedAcls(): Promise<Map<string, object[]>> {
  const [, section] = (await Deno.readTextFile(PAGE)).split("## Required ACLs");
  const rows = section!.split("\n## ")[0]!.matchAll(/^\| (.*?) +\| (`.*?) +\|$/gm);
  return new Map(rows.map(([, row, cell]) => {
    const acls = cell!.split(", ").map((text) => {
      const [, operation, resource] = /^`(\w+)` on the (.*)$/.exec(text)!;
      return { operation, ...RESOURCES[resource!]! };
    });
    return [row!, acls];
  }));
}

Deno.test("Each queue operation needs exactly the ACLs that its guide lists", () =>
  inFolder(async (dataDir) => {
    const documented = await documentedAcls();
    assert.deepEqual([...documented.keys()], Object.keys(OPERATIONS));
    await using node = await startTestNode({}, { dataDir });
    const connect = (login: object) =>
      WalrusClient.connect(node.address, { ...LONG_TIMEOUT, ...login });
    await using owner = await connect({ password: readOwnerToken(dataDir) });
    await owner.http("PUT /v1/users/ann", { password: "open sesame" });
    await using ann = await connect({ user: "ann", password: "open sesame" });
    await owner.createTopic("t");
    await owner.http(`PUT ${QUEUE}`, { settings: DEAD_LETTER_TOPIC });
    const queue = owner.queue("t", "q", { follow: false });
    for (const [row, acls] of documented) {
      await owner.produce("t", "x");
      await queue.each((job) => job.reject());
      await Array.fromAsync(queue.deadLetters({ waitMs: 60_000 }));
      const performWith = async (granted: object[]) => {
        await owner.http("POST /v1/users/ann/acls", { add: granted });
        await OPERATIONS[row]!(ann).finally(() =>
          owner.http("POST /v1/users/ann/acls", { remove: granted })
        );
      };
      for (const missing of acls) {
        const others = acls.filter((each) => each !== missing);
        await assert.rejects(
          performWith(others),
          ForbiddenError,
          `${row}: ${JSON.stringify(missing)}`,
        );
      }
      await performWith(acls);
    }
  }));
