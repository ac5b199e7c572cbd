import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { Log } from "../../../storage/mod.ts";
import { OpenSegment } from "./open_segment.ts";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import type { SegmentContext } from "./segment_context.ts";

/** Metadata in which node 1, in its first node epoch, leads an unreplicated partition. */
function setUp() {
  const state = stateAfter([registration(1, { nodeEpoch: "epoch" }), creation()]);
  const seal = sealing(1, 5, {
    expectedNodeEpoch: "epoch",
    length: 6,
    cursor: 5,
  });
  const sealFirst = () => assert.deepEqual(state.apply(seal, []), { ok: true });
  const context = fake<SegmentContext>({
    nodeId: 1,
    nodeEpoch: "epoch",
    sourceOf: () => ({}),
    limits: {},
  });
  return { partition: state.partitions.get("t")!, sealFirst, context };
}

Deno.test("OpenSegment.open() opens the requested segment even if metadata changes concurrently", async () => {
  const { partition, sealFirst, context } = setUp();
  const log = fake<Log>({
    startPosition: 0,
    endPosition: 0,
    startOffset: 0,
    endOffset: 0,
    lastControl: () => Promise.resolve(null),
  });
  const opening = OpenSegment.open(context, partition, { log, onBusy: () => {} });
  sealFirst(); // and this node leads segment 2 as well, in another log
  const opened = await opening;
  assert.equal(opened.number, 1);
  assert.equal(opened.cursor.committed, 0);
});

Deno.test("OpenSegment.end() ignores the length of a segment that compaction has replaced", async () => {
  const { partition, sealFirst, context } = setUp();
  const state = { partitions: new Map([["t", partition]]) };
  const log = { startPosition: 0, endPosition: 0, lastControl: () => Promise.resolve(null) };
  const own = { log: fake<Log>(log), onBusy: () => {} };
  const opened = await OpenSegment.open(
    { ...context, metadata: fake({ state }) },
    partition,
    own,
  );
  const ends: unknown[] = [];
  opened.writer.abandon = (_reason, end) => {
    ends.push(end);
  };
  sealFirst();
  opened.end("it was sealed");
  // The sixth record was a cursor move. Its `GET` must not report that nothing was consumed.
  partition.segments[0] = { ...partition.segments[0]!, generation: 1, length: 5 };
  opened.end("it was sealed");
  assert.deepEqual(ends, [{ offset: 5, position: 6 }, null]);
});
