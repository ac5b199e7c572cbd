import assert from "node:assert/strict";
import { batchesIn, decodeBatchHeader } from "../../server/records/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { KafkaProducers, PRODUCED_TOPIC, type StoredBatches } from "../checkers/kafka_producers.ts";
import { connectKafka, registerTopics, stateOf, until, withCluster } from "./mod.ts";

/** The ListOffsets timestamp that selects the latest offset. */
const LATEST = -1;
const KILLS = 3;
/** Minimum number of acknowledged batches between two kills. */
const BETWEEN_KILLS = 200;
/** Small segments, which cause constant rollovers. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "400" };

/** Fetches all batches of the topic in their stored format. */
async function fetchAll(kafka: KafkaConnection): Promise<StoredBatches[]> {
  const { topics: [ends] } = await kafka.ask("ListOffsets", 1, {
    topics: [{ name: PRODUCED_TOPIC, partitions: [{ partitionIndex: 0, timestamp: LATEST }] }],
  });
  const end = ends!.partitions[0]!.offset;
  const log: StoredBatches[] = [];
  for (let offset = 0; offset < end;) {
    const { records } = await kafka.fetch(PRODUCED_TOPIC, offset);
    for (const bytes of batchesIn(records!)) {
      const { baseOffset, leaderEpoch, recordCount } = decodeBatchHeader(bytes);
      log.push({ leaderEpoch, bytes });
      offset = baseOffset + recordCount;
    }
  }
  return log;
}

Deno.test("After kill -9 of leaders, idempotent producers have no lost or duplicate messages", async (t) => {
  await withCluster(ENVIRONMENT, async ({ clientPorts, nodes, restart }) => {
    await registerTopics(clientPorts[0]!, [PRODUCED_TOPIC]);
    const clock = new RealClock();
    const failures: string[] = [];
    let answers = 0;
    let lastMs = clock.nowMs();
    /** End time and duration of each gap between two responses. */
    const pausesMs: [endMs: number, ms: number][] = [];
    const producers = new KafkaProducers({
      producers: 3,
      thinkMsMax: 2,
      clock,
      random: new SeededRandom("producers"),
      connect: (_name, random) => connectKafka(random.pick(clientPorts)),
      onResponse: (_name, text) => {
        if (!/→ 0 /.test(text)) return;
        answers++;
        const nowMs = clock.nowMs();
        pausesMs.push([nowMs, nowMs - lastMs]);
        lastMs = nowMs;
      },
      onFailure: (message) => failures.push(message),
    });
    producers.start();
    for (let kill = 0; kill < KILLS; kill++) {
      const enough = answers + BETWEEN_KILLS;
      await until("batches are stored", () => answers >= enough);
      const { leader_node } = await stateOf(clientPorts[0]!, PRODUCED_TOPIC);
      const killedMs = clock.nowMs();
      await nodes.find(({ options }) => options.nodeId === leader_node)!.kill();
      const more = answers + BETWEEN_KILLS;
      await until("batches are stored without the leader", () => answers >= more);
      const pauseMs = Math.round(
        Math.max(...pausesMs.filter(([endMs]) => endMs > killedMs).map(([, ms]) => ms)),
      );
      await t.step(`The longest gap between two responses was ${pauseMs} ms`, () => {});
      await restart();
    }
    producers.stop();
    await until("all batches are acknowledged", () => producers.running === 0);
    assert.deepEqual(failures, []);
    const kafka = await connectKafka(clientPorts[0]!);
    assert.deepEqual(producers.check(await fetchAll(kafka)), []);
    kafka.close();
  });
});
