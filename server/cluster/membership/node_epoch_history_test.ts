import assert from "node:assert/strict";
import { silentLogger } from "../../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { NodeEpochHistory } from "./node_epoch_history.ts";
import { openIdentity } from "./identity.ts";
import {
  nodeEpochNumber,
  type PastNodeEpochs,
  PENDING_NODE_EPOCHS_MAX,
} from "../../rpc/node_epochs.ts";

const random = new SeededRandom("directory runs");
const whole = { sync: () => Promise.resolve(), durablePosition: 1 };

/** A data directory that is used by several successive processes. */
class Directory {
  readonly drive = new SimDrive({ clock: new SimClock(), random });
  readonly #disk = this.drive.mount();

  async identity() {
    return (await openIdentity(this.#disk, 3, random)).identity;
  }

  async begin(): Promise<NodeEpochHistory> {
    const file = await openIdentity(this.#disk, 3, random);
    return await NodeEpochHistory.begin(file, { uuid: random.uuid(), logger: silentLogger });
  }

  /** The content on disk after all writes. */
  async saved(): Promise<PastNodeEpochs | undefined> {
    await new Promise((resolve) => setTimeout(resolve, 0));
    return (await this.identity()).runs;
  }
}

Deno.test("NodeEpochHistory.begin() persists a node epoch, and undo() removes it", async () => {
  const directory = new Directory();
  const first = await directory.begin();
  assert.deepEqual(await directory.saved(), { confirmed: null, pending: [first.current] });
  first.mustHaveRaftLog(1, undefined);
  await first.undo();
  assert.deepEqual(await directory.saved(), { confirmed: null, pending: [] });
  const second = await directory.begin();
  assert.equal(nodeEpochNumber(second.current), 1);
});

Deno.test("NodeEpochHistory.begin() assigns no epoch number if the disk is full", async () => {
  const directory = new Directory();
  const first = await directory.begin();
  directory.drive.capacityBytes = directory.drive.usedBytes;
  const second = await directory.begin();
  assert.equal(nodeEpochNumber(second.current), null);
  directory.drive.capacityBytes = Infinity;
  assert.deepEqual(await directory.saved(), { confirmed: null, pending: [first.current] });
  assert.equal(second.learnRegistered(first.current, undefined), true);
  assert.equal(nodeEpochNumber((await directory.begin()).current), 2);
});

Deno.test("NodeEpochHistory.begin() never drops a pending epoch", async () => {
  const directory = new Directory();
  const first = await directory.begin();
  for (let n = 1; n < PENDING_NODE_EPOCHS_MAX; n++) await directory.begin();
  const later = await directory.begin();
  assert.equal(nodeEpochNumber(later.current), null);
  assert.equal(later.learnRegistered(first.current, undefined), true);
  // After a confirmation, the pending epochs are dropped and the numbering continues.
  assert.equal(later.learnRegistered(later.current, whole), true);
  assert.deepEqual((await directory.saved())?.pending, []);
  const next = await directory.begin();
  assert.equal(nodeEpochNumber(next.current), PENDING_NODE_EPOCHS_MAX + 1);
  next.mustHaveRaftLog(1, { endPosition: 1 });
  assert.throws(() => next.mustHaveRaftLog(1, undefined), /Raft log is missing/);
});

Deno.test("NodeEpochHistory.learnRegistered() confirms an earlier epoch that is in metadata", async () => {
  const directory = new Directory();
  const [first, second] = [await directory.begin(), await directory.begin()];
  const third = await directory.begin();
  assert.equal(third.learnRegistered(second.current, whole), true);
  const pending = [third.current];
  assert.deepEqual(await directory.saved(), { confirmed: second.current, pending });
  // Older epochs have no effect.
  assert.equal(third.learnRegistered(first.current, whole), true);
  assert.deepEqual(await directory.saved(), { confirmed: second.current, pending });
});

Deno.test("NodeEpochHistory.learnRegistered() returns false for a later epoch that the directory lacks", async () => {
  const directory = new Directory();
  const other = new Directory();
  await other.begin();
  const history = await directory.begin();
  assert.equal(history.learnRegistered((await other.begin()).current, whole), false);
});

Deno.test("NodeEpochHistory.learnRegistered() confirms nothing before the Raft log is durable", async () => {
  const directory = new Directory();
  const history = await directory.begin();
  const unconfirmed = { confirmed: null, pending: [history.current] };
  for (const log of [undefined, { ...whole, durablePosition: 0 }]) {
    assert.equal(history.learnRegistered(history.current, log), true);
    assert.deepEqual(await directory.saved(), unconfirmed);
  }
  let synced = () => {};
  const log = {
    durablePosition: 0,
    sync: () => new Promise<void>((resolve) => synced = resolve),
  };
  history.learnRegistered(history.current, log);
  assert.deepEqual(await directory.saved(), unconfirmed);
  log.durablePosition = 1;
  synced();
  assert.deepEqual(await directory.saved(), { confirmed: history.current, pending: [] });
});

Deno.test("NodeEpochHistory.markUnusable() locks out every later process", async () => {
  const directory = new Directory();
  await (await directory.begin()).markUnusable("it has forgotten a vote");
  await assert.rejects(
    directory.begin(),
    /it has forgotten a vote\. Move the data directory aside/,
  );
});
