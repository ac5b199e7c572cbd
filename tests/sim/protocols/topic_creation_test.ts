import assert from "node:assert/strict";
import { producedBatch } from "../../helpers/records/mod.ts";
import { type HttpRequest, sendHttp } from "../clients/http_client.ts";
import { directedCluster } from "../directed_cluster.ts";

const BATCH = producedBatch({ values: ["x"] });
const LINES = { "content-type": "application/x-ndjson" };

/** Every way to write to a topic over HTTP. */
const WRITES: ((topic: string) => HttpRequest)[] = [
  (topic) => ({ line: `POST /v1/topics/${topic}/producers` }),
  (topic) => ({ line: `POST /v1/topics/${topic}/batches?partition=0`, body: BATCH }),
  (topic) => ({ line: `POST /v1/topics/${topic}/produce?partitions=0`, body: BATCH }),
  ...["", "?partition=0"].flatMap((query) =>
    [{}, LINES].map((headers) => (topic: string) => (
      { line: `POST /v1/topics/${topic}/messages${query}`, body: "1", headers }
    ))
  ),
  ...[{}, { partition: 0 }].flatMap((fields) => [
    (topic: string) => (
      { line: `POST /v1/topics/${topic}/messages`, body: { value: "x", ...fields } }
    ),
    (topic: string) => (
      { line: "POST /v1/transactions", body: { messages: [{ topic, value: "x", ...fields }] } }
    ),
  ]),
];

for (const isDev of [false, true]) {
  const subject = isDev ? "With --dev, every" : "Without --dev, no";
  Deno.test(`${subject} write over HTTP creates its topic`, async () => {
    const cluster = directedCluster("topic creation", { nodes: 1 });
    cluster.machines[0]!.settings = { isAutoCreateForText: isDev };
    await cluster.start();
    const send = (request: HttpRequest) => cluster.clock.settle(sendHttp(cluster, request));
    for (const [index, write] of WRITES.entries()) {
      const request = write(`new-${index}`);
      const { json, status } = await send(request);
      const writeStatus = json.results?.[0].error?.status ?? status;
      const described = await send({ line: `GET /v1/topics/new-${index}` });
      const expected = isDev ? 200 : 404;
      assert.deepEqual([writeStatus, described.status], [expected, expected], request.line);
    }
    cluster.finish();
  });
}
