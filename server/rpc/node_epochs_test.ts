import assert from "node:assert/strict";
import {
  isRolledBackCopy,
  nextNodeEpoch,
  NO_PAST_NODE_EPOCHS,
  nodeEpochNumber,
  type PastNodeEpochs,
  PENDING_NODE_EPOCHS_MAX,
  withConfirmed,
  withPending,
} from "./node_epochs.ts";

const uuid = (n: number) => `abcdef00-0000-4000-8000-${`${n}`.padStart(12, "0")}`;
let drawn = 0;
/** Simulates a start from a data directory. The cluster may or may not register the new epoch. */
function start(
  former: PastNodeEpochs,
  isRegistered = true,
): { nodeEpoch: string; former: PastNodeEpochs } {
  const nodeEpoch = nextNodeEpoch(former, uuid(++drawn));
  const after = isRegistered
    ? { confirmed: nodeEpoch, pending: [] }
    : withPending(former, nodeEpoch)!;
  return { nodeEpoch, former: after };
}
const comes = (former: PastNodeEpochs) => ({
  nodeEpoch: nextNodeEpoch(former, uuid(++drawn)),
  pastNodeEpochs: former,
});

Deno.test("nextNodeEpoch() counts the starts of a directory in valid UUIDs", () => {
  const first = start(NO_PAST_NODE_EPOCHS);
  const second = start(first.former, false);
  const third = start(second.former);
  assert.deepEqual([first, second, third].map(({ nodeEpoch }) => nodeEpochNumber(nodeEpoch)), [
    1,
    2,
    3,
  ]);
  assert.match(first.nodeEpoch, /^00000001-0000-8000-8000-[0-9]{12}$/);
  assert.equal(nodeEpochNumber(uuid(1)), null);
});

Deno.test("isRolledBackCopy() recognizes each copy from before the last registered start", () => {
  let former = NO_PAST_NODE_EPOCHS;
  const copies: PastNodeEpochs[] = [];
  let registered = "";
  for (let n = 0; n < 5; n++) {
    copies.push(former);
    ({ nodeEpoch: registered, former } = start(former, n % 2 === 0));
  }
  for (const [n, copy] of copies.entries()) {
    assert.equal(isRolledBackCopy(registered, comes(copy)), true, `copy ${n}`);
  }
  assert.equal(isRolledBackCopy(registered, comes(former)), false);
});

Deno.test("isRolledBackCopy() recognizes a copy that was started more often than the original", () => {
  const copied = start(NO_PAST_NODE_EPOCHS).former;
  const { nodeEpoch: registered } = start(copied);
  let copy = copied;
  for (let n = 0; n < 5; n++) {
    assert.equal(isRolledBackCopy(registered, comes(copy)), true);
    copy = start(copy, false).former;
  }
});

Deno.test("isRolledBackCopy() distinguishes two copies that were started equally often", () => {
  const copied = start(NO_PAST_NODE_EPOCHS).former;
  const [original, copy] = [start(copied), start(copied)];
  assert.equal(nodeEpochNumber(original.nodeEpoch), nodeEpochNumber(copy.nodeEpoch));
  assert.equal(isRolledBackCopy(copy.nodeEpoch, comes(original.former)), true);
  assert.equal(isRolledBackCopy(copy.nodeEpoch, comes(copy.former)), false);
});

Deno.test("isRolledBackCopy() accepts a node whose metadata or data directory is stale", () => {
  const first = start(NO_PAST_NODE_EPOCHS);
  const second = start(first.former);
  const unheard = start(second.former, false);
  const now = comes(unheard.former);
  // Epochs that another node's metadata may have.
  for (
    const known of [first.nodeEpoch, second.nodeEpoch, unheard.nodeEpoch, now.nodeEpoch, uuid(7)]
  ) {
    assert.equal(isRolledBackCopy(known, now), false, known);
  }
});

Deno.test("withPending() never drops an epoch that may have been registered", () => {
  let former = start(NO_PAST_NODE_EPOCHS).former;
  const epochs: string[] = [];
  for (let n = 0; n < PENDING_NODE_EPOCHS_MAX; n++) {
    const { nodeEpoch, former: after } = start(former, false);
    epochs.push(nodeEpoch);
    former = after;
  }
  assert.equal(withPending(former, nextNodeEpoch(former, uuid(++drawn))), null);
  // Metadata may have any of them when a start without a number follows.
  for (const nodeEpoch of epochs) {
    assert.equal(
      isRolledBackCopy(nodeEpoch, { nodeEpoch: uuid(++drawn), pastNodeEpochs: former }),
      false,
      nodeEpoch,
    );
  }
});

Deno.test("withConfirmed() drops earlier epochs, and unknown ones are still recognized", () => {
  const first = start(NO_PAST_NODE_EPOCHS);
  const [second, third] = [start(first.former, false), start(first.former)];
  const after = start(second.former, false);
  assert.deepEqual(withConfirmed(after.former, second.nodeEpoch), {
    confirmed: second.nodeEpoch,
    pending: [after.nodeEpoch],
  });
  // An epoch without a number was registered. Earlier ones are recognized by the number of the last
  // pending one.
  const settled = withConfirmed(after.former, uuid(++drawn));
  assert.deepEqual(settled, { confirmed: after.nodeEpoch, pending: [] });
  for (const known of [first.nodeEpoch, second.nodeEpoch, after.nodeEpoch]) {
    assert.equal(isRolledBackCopy(known, comes(settled)), false, known);
  }
  const later = start(start(settled).former).nodeEpoch;
  assert.equal(isRolledBackCopy(later, comes(settled)), true);
  assert.equal(isRolledBackCopy(third.nodeEpoch, comes(after.former)), true);
});
