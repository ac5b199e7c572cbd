import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { keyedBatch } from "../helpers/records/mod.ts";
import { copySource, PROGRAM_PATHS } from "../helpers/source_copy.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { connectKafka, requestOnce, until, withCluster } from "./mod.ts";

const INVALID_RECORD = 87;
/** The one change that a maintainer makes: the topic `keyed` accepts only messages with a key. */
const NEW_RULE = {
  file: "server/controller/append/topic_rules.ts",
  from: "const RULES: readonly TopicRule[] = [",
  to: `const RULES: readonly TopicRule[] = [{
    needsRecords: () => true,
    check: ({ keyless }, { topic }) =>
      topic.name === "keyed" && keyless.length > 0
        ? new RecordBatchError("INVALID_RECORD", "the new rule wants a key", keyless)
        : null,
  },`,
};

Deno.test("A rule that is added to topic_rules.ts applies to Kafka's protocol, HTTP and PUT", () =>
  inFolder((copy) => {
    copySource(ROOT, { to: copy, paths: PROGRAM_PATHS, edits: [NEW_RULE] });
    return withCluster({}, async ({ clientPorts }) => {
      const port = clientPorts[0]!;
      const messages = `http://127.0.0.1:${port}/v1/topics/keyed/messages`;
      await until("it exists", async () => await requestOnce(port, "REGISTER keyed") === "OK");
      const post = async (body: object) => {
        const headers = { "content-type": "application/json" };
        const init = { method: "POST", headers, body: JSON.stringify(body) };
        return await (await fetch(messages, init)).text();
      };
      const kafka = await connectKafka(port);
      const produce = async (key: string | null) => {
        const records = keyedBatch([{ key, value: "Kafka" }], { codec: "zstd" });
        const topicData = [{ name: "keyed", partitionData: [{ index: 0, records }] }];
        const request = { acks: -1, timeoutMs: 10_000, topicData };
        const { responses } = await kafka.ask("Produce", 9, request);
        return responses[0]!.partitionResponses[0]!.errorCode;
      };

      assert.match(await post({ key: "k", value: "HTTP" }), /"offset":0/);
      assert.equal(await produce("k"), 0);
      assert.equal(await produce(null), INVALID_RECORD);
      kafka.close();
      assert.match(await post({ value: "no key" }), /the new rule wants a key/);
      const mixed = [{ key: "k", value: "beside no key" }, { value: "no key" }];
      assert.match(await post(mixed), /message 2: the new rule wants a key. Nothing was stored/);
      assert.equal(await requestOnce(port, "PUT keyed no key"), "ERR the new rule wants a key");

      const stored = await (await fetch(messages)).json();
      assert.deepEqual(stored.messages.map(({ value }: { value: string }) => value), [
        "HTTP",
        "Kafka",
      ]);
    }, { nodes: 1, script: `${copy}/main.ts` });
  }));
