import assert from "node:assert/strict";
import { startedCluster } from "../directed_cluster.ts";

Deno.test("A committed offset of -2 is returned to Kafka clients, and follows the log's start", async () => {
  const { administer, ask, connectKafka, clock, finish } = await startedCluster("earliest");
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  const kafka = await connectKafka();
  const trim = async (offset: number) => {
    await administer((broker) => broker.deleteRecords("t", offset));
    await clock.runFor(1000);
  };

  // At the end of the log, a commit without a change is skipped. These commits differ.
  assert.equal(await ask("REGISTER empty"), "OK");
  for (const offset of [0, -2, 0]) {
    assert.equal(await kafka.commit("idle", { partition: "empty", offset }), "NONE");
    assert.equal(await kafka.committed("idle", "empty"), offset);
  }

  await trim(2);
  assert.equal(await kafka.commit("g", { partition: "t", offset: 7 }), "NONE");
  assert.equal(await kafka.commit("g", { partition: "t", offset: -2 }), "NONE");
  await trim(4);
  assert.equal(await kafka.committed("g", "t"), -2);
  for (const host of ["n1", "n2", "n3"]) {
    const [report] = await administer((broker) => broker.groupReports("g"), host);
    assert.partialDeepStrictEqual(report, { lag: 6, positions: [{ committedOffset: 4 }] });
  }

  // An HTTP client has read the committed offset before the second trim.
  const commitFrom = (from: number | null) =>
    administer((broker) =>
      broker.commitTransaction({
        key: null,
        batches: [],
        group: { name: "g", positions: [{ partition: "t", topicId: null, from, to: 6 }] },
        resultOf: () => "",
      })
    );
  for (const from of [null, 5]) await assert.rejects(commitFrom(from), /offset mismatch/);
  await commitFrom(2);
  assert.equal(await kafka.committed("g", "t"), 6);
  await assert.rejects(commitFrom(2), /offset mismatch/);
  finish();
});
