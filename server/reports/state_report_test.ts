import assert from "node:assert/strict";
import { DETAILED_MAX, stateReport } from "./state_report.ts";
import { METADATA_FORMAT } from "../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";

const SEALED = DETAILED_MAX + 500;

function topicOf(sealed: number) {
  const seals = Array.from(
    { length: sealed },
    (_, i) => sealing(i + 1, 2, { mayHaveLost: i === 2, nextReplicas: [1, 2], sealedMs: i + 1 }),
  );
  const state = stateAfter([creation([1, 2]), ...seals]);
  return state.partitions.get("t")!;
}

Deno.test("stateReport() has details of the newest segments, and counts all of them", () => {
  const view = { topicId: "id", isUnderReplicated: () => true, open: { count: 1, bytes: 7 } };
  const report = stateReport(topicOf(SEALED), view);
  const segments = report.segments!;
  assert.equal(Object.keys(report.sealed_segments).length, SEALED);
  assert.equal(Object.keys(report.segment_leaders).length, SEALED + 1);
  const detailed = Object.keys(segments).map(Number);
  assert.equal(detailed.length, DETAILED_MAX);
  assert.deepEqual([detailed[0], detailed.at(-1)], [SEALED - DETAILED_MAX + 2, SEALED + 1]);
  assert.deepEqual(Object.keys(report.segment_replicas!), Object.keys(segments));
  const { segment_count, under_replicated_segments, lossy_segments } = report;
  assert.deepEqual(
    [segment_count, under_replicated_segments, lossy_segments],
    [SEALED + 1, SEALED + 1, 1],
  );
  assert.deepEqual(segments[SEALED], {
    state: "sealed",
    count: 2,
    bytes: 20,
    under_replicated: true,
    sealed_ms: SEALED,
    may_have_lost: false,
  });
  assert.partialDeepStrictEqual(segments[SEALED + 1], { state: "open", count: 1, bytes: 7 });
});

Deno.test("stateReport() has no count for an open segment that another node leads", () => {
  const view = { topicId: "id", isUnderReplicated: () => false, open: null };
  const segments = stateReport(topicOf(0), view).segments!;
  assert.partialDeepStrictEqual(segments[1], { state: "open", count: null, bytes: null });
});

Deno.test("stateReport() details all remaining segments after thousands of empty ones were dropped", () => {
  const raised = { kind: "raiseFormat" as const, format: METADATA_FORMAT };
  const seals = Array.from({ length: 2 * DETAILED_MAX }, (_, i) => sealing(i + 1, i === 0 ? 5 : 0));
  const state = stateAfter([raised, creation([1]), ...seals]);
  const view = { topicId: "id", isUnderReplicated: () => false, open: null };
  const { segments } = stateReport(state.partitions.get("t")!, view);
  assert.deepEqual(Object.keys(segments!).map(Number), [1, 2 * DETAILED_MAX + 1]);
});
