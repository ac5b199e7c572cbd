import assert from "node:assert/strict";
import { type IdEntry, type Step, TransactionRules } from "./rules.ts";

const producer = { producerId: 7n, epoch: 0 };
const id = (more: Partial<IdEntry>): Step => ({
  kind: "id",
  name: "x",
  state: "open",
  ...producer,
  transaction: 5n,
  partitions: ["a"],
  isCommit: null,
  pending: [],
  ...more,
});
const OPEN = id({ pending: ["in g"] });
const COMMIT = id({ state: "committing", isCommit: true });
const MOVE: Step = { kind: "position", key: "in g" };
const BATCH: Step = { kind: "batch", ...producer };
const BEGINS: Step = { kind: "begins", ...producer, transaction: 5n };
const ENDED: Step = { ...BEGINS, kind: "ended" };
const MARKER: Step = { kind: "marker", producerId: 7n, isCommit: true };
const NEXT = id({ transaction: 6n });
/** A complete transaction, and the start of the next one. */
const APPENDS = [[OPEN], [BEGINS, BATCH], [BATCH], [COMMIT, MOVE], [ENDED, MARKER], [NEXT]];

/**
 * Returns the rule that rejects one of the appends. `uncommitted` is the index of an uncommitted
 * append.
 */
function ruleOf(appends: readonly Step[][], uncommitted = -1): string | null {
  const rules = new TransactionRules(() => false);
  try {
    for (const [i, steps] of appends.entries()) {
      const place = { isCommitted: () => i !== uncommitted, isInLog: () => true };
      rules.append("a", steps.map((step) => ({ ...step, ...place })));
    }
    return null;
  } catch (error) {
    return (error as { rule: string }).rule;
  }
}

const after = (count: number, ...steps: Step[]) => ruleOf([...APPENDS.slice(0, count), steps]);

Deno.test("TransactionRules accepts a valid transaction, and detects each rule violation", () => {
  assert.equal(ruleOf(APPENDS), null);
  assert.equal(ruleOf(APPENDS, 0), "Joins");
  assert.equal(ruleOf(APPENDS, 3), "DecisionIsCommittedFirst");
  assert.equal(ruleOf(APPENDS, 4), "NextWaitsForDone");
  assert.equal(ruleOf([[OPEN], [COMMIT, MOVE]], 0), "WaitsForUnknownOutcome");
  assert.equal(after(1, BATCH), "BeginWithBatch");
  assert.equal(after(1, BEGINS), "BeginWithBatch");
  assert.equal(after(3, COMMIT), "OffsetsWithDecision");
  assert.equal(after(4, { ...BATCH, epoch: 1 }), "SameEpochContinues");
  assert.equal(after(4, id({ state: "aborting", isCommit: false })), "DecidedOnce");
  assert.equal(after(4, id({ state: "idle", isCommit: true, partitions: [] })), "DoneIsCommitted");
  assert.equal(after(4, ENDED), "MarkerChecksTransaction");
  assert.equal(after(4, ENDED, { ...MARKER, isCommit: false }), "MarkerChecksTransaction");
  assert.equal(after(4, MARKER), "AppendEnd");
  assert.equal(after(5, BEGINS, BATCH), "OnlyNewerOpens");
  assert.equal(after(5, id({ transaction: 4n })), "NumberHasSegment");
});
