import { ok, strictEqual } from "node:assert/strict";
import { clientWithTopic, startTestNode } from "../../tests/helpers/test_node.ts";
import { parseAddress } from "../../world/mod.ts";
import { RealClock, RealNetwork } from "../../world/real/mod.ts";
import { type BenchPlan, runBench } from "./bench.ts";

const MESSAGES = 50;
const TRIMMED = 30;

/** Benchmarks consumption from a topic whose first messages were trimmed. */
async function consume(plan: Pick<BenchPlan, "kind" | "ratePerSecond" | "seconds">) {
  await using node = await startTestNode();
  await using _client = await clientWithTopic(
    node.address,
    "b-0",
    Array(MESSAGES).fill("0123456789"),
  );
  await node.node.broker.deleteRecords("b-0", TRIMMED);
  return await runBench(
    {
      addresses: [parseAddress(node.address)!],
      connections: 2,
      depth: 4,
      sizeBytes: 10,
      batch: null,
      warmUpSeconds: 0,
      topics: 1,
      topicPrefix: "b",
      withTails: false,
      ...plan,
    },
    { clock: new RealClock(), network: new RealNetwork() },
  );
}

Deno.test("runBench() with a rate stops when all messages are consumed", async () => {
  const { messages } = await consume({ kind: "get", ratePerSecond: 1000, seconds: 5 });
  strictEqual(messages, MESSAGES - TRIMMED);
});

Deno.test("runBench() repeatedly fetches the remaining messages of a trimmed topic", async () => {
  let messages = 0;
  // A busy host needs more time.
  for (let seconds = 0.3; messages <= 2 * MESSAGES && seconds < 30; seconds *= 2) {
    ({ messages } = await consume({ kind: "fetch", ratePerSecond: null, seconds }));
  }
  ok(messages > 2 * MESSAGES, `${messages}`);
});
