import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { loadTopics, registerTopics, untilAcknowledged, withCluster } from "./mod.ts";

const TOPIC = "orders";
const CONSUMERS = ["audit", "billing"];
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "200" };
const BETWEEN_FAULTS = 300;
/** Number of messages after which a consumer exits, without committing its last message. */
const MESSAGES_PER_RUN = 150;
/** Number of such early exits before the consumer reads to the end. */
const EARLY_EXITS = 5;

/** Consumes a topic up to `end()`. After each reconnect it resumes from its group's committed offset. */
async function consume(
  addresses: string,
  { name, end }: { name: string; end: () => number },
): Promise<{ lives: number; repeated: number }> {
  let handled = 0, lives = 0, repeated = 0;
  while (handled < end()) {
    lives++;
    const client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
    let next: number | null = null;
    let left = lives <= EARLY_EXITS ? MESSAGES_PER_RUN : Infinity;
    for await (const { offset } of client.tail(TOPIC, { group: name })) {
      assert.equal(offset, next ?? offset, `${name} gets entries in order`);
      assert.ok(offset <= handled, `${name} misses none, but got ${offset} after ${handled}`);
      if (offset < handled) repeated++;
      next = offset + 1;
      handled = Math.max(handled, next);
      if (--left <= 0 || handled >= end()) break;
    }
    await client.close();
  }
  return { lives, repeated };
}

Deno.test("Consumers with committed offsets receive every message while nodes are killed one by one", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const ports = running.clientPorts;
    const addresses = ports.map((port) => `127.0.0.1:${port}`).join();
    await registerTopics(ports[0]!, [TOPIC]);
    let end = Infinity;
    const consumers = CONSUMERS.map((name) => consume(addresses, { name, end: () => end }));
    const shape = { writersPerTopic: 1, depth: 4, valueBytes: 100 };
    const { history, load } = await loadTopics(ports, [TOPIC], shape);
    for (const node of running.nodes) {
      await untilAcknowledged(history, BETWEEN_FAULTS);
      await node.kill();
      await untilAcknowledged(history, BETWEEN_FAULTS);
      await running.restart();
    }
    await load.stop();
    const client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
    end = (await client.offsets(TOPIC))[0]!.endOffset;
    await client.put(TOPIC, "the last one, which wakes waiting consumers");
    for (const { lives, repeated } of await Promise.all(consumers)) {
      assert.ok(lives > EARLY_EXITS, `${lives} lives`);
      assert.ok(repeated < end, `${repeated} of ${end} were repeated`);
    }
    for (const group of CONSUMERS) {
      assert.ok((await client.offsets(TOPIC, { group }))[0]!.committedOffset! >= end - 1, group);
    }
    await client.close();
  });
});
