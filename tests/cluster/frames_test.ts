// Kafka's consumers must read each compressed batch that the validation accepts, and get the same
// bytes as Walrus.

import assert from "node:assert/strict";
import {
  BATCH_HEADER_BYTES,
  readMessages,
  RecordBatchError,
  recordBytesMaxOf,
  validateInSteps,
} from "../../server/records/mod.ts";
import { concatBytes, runSync } from "../../world/mod.ts";
import { batchWithFrame, producedBatch } from "../helpers/records/mod.ts";
import { unusualFrame } from "../helpers/records/unusual_frames.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { skippable, whyNotInstalled } from "../helpers/world/skippable.ts";
import { testSeeds } from "../helpers/world/test_effort.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { KAFKA_JARS, whyNoClient } from "./programs.ts";

const FRAMES_PER_SEED = 5000;
const WHY_NOT = whyNotInstalled("java", "kcat") ?? await whyNoClient("java");

/** Commands that print the values of topic `t`, each followed by a newline. */
const CONSUMERS: Record<string, (address: string, count: number) => string[]> = {
  librdkafka: (address) => `kcat -b ${address} -C -t t -e -q -u`.split(" "),
  Java: (address, count) => [
    ...["java", "-cp", KAFKA_JARS, "org.apache.kafka.tools.consumer.ConsoleConsumer"],
    ...`--bootstrap-server ${address} --topic t --partition 0 --offset 0`.split(" "),
    ...`--max-messages ${count} --timeout-ms 30000 --formatter-property null.literal=`.split(" "),
  ],
};

/** Returns the batches with unusual frames that pass the validation. */
function acceptedBatches(codec: "gzip" | "lz4", seed: number): Uint8Array[] {
  const random = new SeededRandom(seed);
  return Array.from({ length: FRAMES_PER_SEED }, (_, index) => {
    // Some decoders are stricter at the end of a block of 64 KiB.
    const length = index % 50 === 0 ? 2 ** 16 - 40 + random.below(40) : random.below(80);
    const values = [`${index} `, "".padEnd(length, ["\0", "ab", "walrus "][random.below(3)])];
    const plain = producedBatch({ values, timestampMs: Date.UTC(2020, 0) });
    const frame = unusualFrame(codec, plain.subarray(BATCH_HEADER_BYTES), random);
    return batchWithFrame(plain, { codec, frame });
  }).filter(isAccepted);
}

function isAccepted(batch: Uint8Array): boolean {
  try {
    recordBytesMaxOf(batch);
    runSync(validateInSteps(batch));
    return true;
  } catch (error) {
    if (error instanceof RecordBatchError) return false;
    throw error;
  }
}

for (const seed of testSeeds(3)) {
  for (const codec of ["gzip", "lz4"] as const) {
    const name = `Java and librdkafka read each accepted ${codec} frame, seed ${seed}`;
    Deno.test(skippable(name, WHY_NOT), async () => {
      const batches = acceptedBatches(codec, seed);
      assert.ok(batches.length > FRAMES_PER_SEED / 10, `only ${batches.length} were accepted`);
      await using node = await startTestNode({ maxSegmentEntries: 1e6, maxSegmentBytes: 2 ** 26 });
      const post = async (path: string, type: string, body: BodyInit) => {
        const request = { method: "POST", headers: { "content-type": type }, body };
        const response = await fetch(`http://${node.address}/v1/${path}`, request);
        assert.ok(response.ok, await response.text());
      };
      await post("topics", "application/json", '{"name":"t","settings":{"retention.ms":-1}}');
      for (const batch of batches) {
        await post("topics/t/batches?partition=0", "application/octet-stream", batch.slice());
      }
      for (const [consumer, commandOf] of Object.entries(CONSUMERS)) {
        const [program, ...args] = commandOf(node.address, 2 * batches.length);
        const options = { args, signal: AbortSignal.timeout(60_000) };
        const { stderr, stdout } = await new Deno.Command(program!, options).output();
        let at = 0;
        const unread = batches.find((batch) => {
          const expected = concatBytes(
            [...readMessages(batch)].flatMap(({ value }) => [value ?? [], [10]])
              .map((part) => Uint8Array.from(part)),
          );
          at += expected.length;
          return stdout.subarray(at - expected.length, at).toHex() !== expected.toHex();
        });
        // librdkafka decompresses ahead, so a crash also loses the batches before its cause.
        const frame = unread?.subarray(BATCH_HEADER_BYTES).toHex();
        const errors = new TextDecoder().decode(stderr).slice(0, 2000);
        assert.ok(frame === undefined, `${consumer} fails at or after ${frame}\n${errors}`);
      }
    });
  }
}
