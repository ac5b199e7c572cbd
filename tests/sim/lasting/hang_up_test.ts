import assert from "node:assert/strict";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { connectTo, encodeHttpRequest, sendHttp } from "../clients/http_client.ts";
import { connectProducer, drawOverloadCase, startCluster } from "./overload.ts";

for (const [sender, count] of [["acks=-1", 0], ["acks=0", 1], ["HTTP", 0]] as const) {
  Deno.test(`A waiting append is ${count ? "kept" : "dropped"} after a hang-up: ${sender}`, async () => {
    const spec = { ...drawOverloadCase(1), diskBytesPerSecond: [2e6], flushMs: 1 };
    const cluster = await startCluster(spec);
    const { clock } = cluster;
    const batchOf = (bytes: number) => keyedBatch([{ key: "k", value: "v".repeat(bytes) }]);
    const bulk = [];
    for (let producer = 0; producer < 6; producer++) {
      const send = await connectProducer(cluster, { name: "bulk", index: 0 });
      bulk.push(...Array.from({ length: 12 }, () => send(batchOf(100_000))));
    }
    await clock.runFor(200);
    const connection = await clock.settle(connectTo(cluster, "n1"));
    const records = batchOf(900_000);
    if (sender === "HTTP") {
      const line = "POST /v1/topics/light/batches?partition=0";
      await clock.settle(connection.write(encodeHttpRequest({ line, body: records })));
    } else {
      const topicData = [{ name: "light", partitionData: [{ index: 0, records }] }];
      const request = { acks: sender === "acks=0" ? 0 : -1, timeoutMs: 30_000, topicData };
      new KafkaConnection(connection).ask("Produce", 9, request).catch(() => {});
    }
    await clock.runFor(500);
    connection.close();
    await clock.settle(Promise.all(bulk));
    await clock.runFor(3000);
    const { json } = await clock.settle(
      sendHttp(cluster, { line: "GET /v1/topics/light/offsets" }),
    );
    assert.equal(json.partitions[0].lastStableOffset, count);
    cluster.finish();
  });
}
