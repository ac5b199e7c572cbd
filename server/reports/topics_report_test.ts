import assert from "node:assert/strict";
import { creation, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";
import { stateReport } from "./state_report.ts";
import { partitionRows } from "./topics_report.ts";

const view = {
  isLive: () => true,
  underReplication: () => () => false,
  led: ({ index }: { index: number }) => index === 2 ? null : { next: 10 + index, cursor: index },
};

/**
 * Topic `t` with the given number of partitions. The last one has a sealed segment with 5 messages.
 */
function topicWith(partitions: number) {
  const nodes = Array.from({ length: partitions }, () => ({ leader: 1, replicas: [1] }));
  const partition = partitions === 1 ? "t" : `t/${partitions - 1}`;
  return stateAfter([creation([1], { partitions: nodes }), sealing(1, 5, { partition })])
    .topics.get("t")!;
}

Deno.test("partitionRows() has a row for each partition", () => {
  const rows = partitionRows([topicWith(1), topicWith(3)], view);
  assert.deepEqual(rows[0], {
    topic: "t",
    partition: 0,
    segments: 2,
    leader_node: 1,
    first_offset: 0,
    sealed_bytes: 50,
    offloaded_bytes: 0,
    open_bytes: 0,
    next_offset: 10,
    cursor_offset: 0,
    under_replicated_segments: 0,
    lossy_segments: 0,
    recovering: false,
  });
  assert.deepEqual(rows.slice(1).map((row) => row.next_offset), [10, 11, null]);
});

Deno.test("partitionRows() reports a partition as offline while its only replica is down", () => {
  const [row] = partitionRows([topicWith(1)], { ...view, isLive: (node) => node !== 1 });
  assert.equal(row!.recovering, true);
});

Deno.test("stateReport() lists the partitions only if there are several", () => {
  const state = (partitions: number) =>
    stateReport(topicWith(partitions).partitions[0]!, {
      topicId: "id",
      isUnderReplicated: () => false,
      open: null,
    });
  assert.ok(!("partitions" in state(1)));
  assert.deepEqual(state(2).partitions!.map((row) => row.current_segment), [1, 2]);
});
