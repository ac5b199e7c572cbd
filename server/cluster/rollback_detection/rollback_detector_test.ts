import assert from "node:assert/strict";
import { batchOf, type Log, openLogStore } from "../../../storage/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import type { Hello } from "../../rpc/mod.ts";
import { COUNTER_EVERY_MS, RollbackDetector } from "./rollback_detector.ts";
import { TINY_LIMITS } from "../../../tests/helpers/storage/tiny_limits.ts";

const HOUR_MS = 3_600_000;
const epochOf = (n: number) => `0000000${n}-7654-8210-9edc-ba9876543210`;

/**
 * The handshake of node `id` in its `nodeEpoch`th process, with a directory whose counter was
 * `rollbackCounter`.
 */
function helloOf(id: number, nodeEpoch: number, rollbackCounter: number): Hello {
  const address = { host: `n${id}`, port: 1 };
  return {
    version: 4,
    purpose: "stream",
    forNode: 0,
    hasPacketMac: true,
    claim: { kind: 0, endS: 0 },
    isAuthenticated: true,
    nodeId: id,
    clusterId: epochOf(0),
    incarnation: `${id}1234567-89ab-4def-8123-456789abcdef`,
    nodeEpoch: epochOf(nodeEpoch),
    raftAddress: address,
    clientAddress: address,
    pastNodeEpochs: { confirmed: null, pending: [] },
    rollbackCounter,
  };
}

/** Nodes that exchange their counters unless they are down. */
class Nodes {
  readonly clock = new SimClock();
  readonly #random = new SeededRandom(1);
  readonly drives: SimDrive[] = [];
  readonly detectors: (RollbackDetector | null)[] = [];
  readonly logs: Log[] = [];
  readonly epochs: number[] = [];
  /** Counters that were sent. */
  reported = 0;

  constructor(size: number) {
    for (let id = 0; id < size; id++) {
      this.drives.push(new SimDrive({ clock: this.clock, random: this.#random }));
      this.epochs.push(0);
      this.detectors.push(null);
    }
  }

  async start(id: number): Promise<void> {
    const { clock, drives } = this;
    const world = { disk: drives[id]!.mount(), clock, random: this.#random };
    const store = await clock.settle(openLogStore(world, { limits: TINY_LIMITS }));
    const detector = await clock.settle(RollbackDetector.open(store));
    this.logs[id] = store.get("t") ?? store.create("t");
    this.epochs[id]!++;
    this.detectors[id] = detector;
    const own = this.hello(id);
    const hellos = new Map<number, Hello>();
    detector.start({
      jobs: silentJobs(clock),
      clock,
      isRemoved: () => false,
      peers: {
        nodeIds: () => this.detectors.map((_, other) => other).filter((other) => other !== id),
        helloOf: (other) => {
          if (!this.detectors[other]) return undefined;
          const known = hellos.get(other);
          if (known?.nodeEpoch === epochOf(this.epochs[other]!)) return known;
          hellos.set(other, this.hello(other));
          return hellos.get(other);
        },
        send: (other, _method, body) => {
          this.reported++;
          this.detectors[other]?.endpoints.counter?.dispatch(body, own);
          return true;
        },
      },
    });
  }

  kill(id: number): void {
    this.detectors[id]?.stop();
    this.detectors[id] = null;
    this.drives[id]!.kill();
  }

  hello(id: number): Hello {
    return helloOf(id, this.epochs[id]!, this.detectors[id]!.counterAtStart);
  }

  async write(id: number): Promise<void> {
    await this.clock.settle(this.logs[id]!.append(batchOf(new Uint8Array(10))));
  }

  /** Snapshots the node's drive. Returns a function that rolls back to the snapshot. */
  copy(id: number): () => void {
    const drive = this.drives[id]!;
    const files = drive.names().map((name) => [name, drive.copyFile(name)] as const);
    return () => {
      for (const name of drive.names()) drive.loseFile(name);
      for (const [name, bytes] of files) drive.putFile(name, bytes);
    };
  }

  /** Whether node `by` considers the directory of node `id` rolled back. */
  isRefused(id: number, by: number): boolean {
    return this.detectors[by]!.isRolledBackCopy(this.hello(id));
  }
}

Deno.test("RollbackDetector detects a directory that lacks one write, even after its peers restart", async () => {
  const nodes = new Nodes(3);
  for (const id of [0, 1, 2]) await nodes.start(id);
  await nodes.write(0);
  await nodes.clock.runFor(10 * COUNTER_EVERY_MS);
  const putBack = nodes.copy(0);
  await nodes.write(0);
  await nodes.clock.runFor(20 * COUNTER_EVERY_MS);
  for (const id of [0, 1, 2]) nodes.kill(id);
  for (const id of [0, 1, 2]) await nodes.start(id);
  assert.deepEqual([nodes.isRefused(0, 1), nodes.isRefused(0, 2)], [false, false]);
  nodes.kill(0);
  putBack();
  await nodes.start(0);
  assert.deepEqual([nodes.isRefused(0, 1), nodes.isRefused(0, 2)], [true, true]);
});

Deno.test("RollbackDetector accepts a reconnecting node, but not a rolled-back directory", async () => {
  const nodes = new Nodes(2);
  for (const id of [0, 1]) await nodes.start(id);
  await nodes.write(0);
  await nodes.clock.runFor(10 * COUNTER_EVERY_MS);
  assert.equal(nodes.detectors[0]!.counterAtStart, 0);
  assert.equal(nodes.isRefused(0, 1), false);
  nodes.kill(1);
  await nodes.start(1);
  assert.equal(nodes.isRefused(0, 1), false);
  assert.equal(nodes.detectors[1]!.isRolledBackCopy(helloOf(0, 2, 0)), true);
});

Deno.test("RollbackDetector writes and sends nothing while the cluster is idle", async () => {
  const nodes = new Nodes(3);
  for (const id of [0, 1, 2]) await nodes.start(id);
  for (const id of [0, 1, 2]) await nodes.write(id);
  await nodes.clock.runFor(60 * COUNTER_EVERY_MS);
  const contents = () =>
    nodes.drives.map(
      (drive) => drive.names().map((name) => drive.copyFile(name)),
    );
  const before = contents();
  const { reported } = nodes;
  assert.ok(reported > 0);
  await nodes.clock.runFor(HOUR_MS);
  assert.equal(nodes.reported, reported);
  assert.deepEqual(contents(), before);
});

Deno.test("RollbackDetector sends the last counter to a node that reconnects", async () => {
  const nodes = new Nodes(3);
  for (const id of [0, 1]) await nodes.start(id);
  await nodes.write(0);
  await nodes.clock.runFor(60 * COUNTER_EVERY_MS);
  await nodes.start(2);
  await nodes.clock.runFor(2 * COUNTER_EVERY_MS);
  assert.equal(nodes.detectors[2]!.isRolledBackCopy(helloOf(0, 2, 0)), true);
});

Deno.test("RollbackDetector writes another counter if the last one may share a commit cycle with an append", async () => {
  const nodes = new Nodes(2);
  for (const id of [0, 1]) await nodes.start(id);
  await nodes.write(0);
  await nodes.clock.runFor(COUNTER_EVERY_MS + 10);
  const hasFirst = nodes.copy(0);
  await nodes.clock.runFor(20 * COUNTER_EVERY_MS);
  nodes.kill(0);
  hasFirst();
  await nodes.start(0);
  assert.equal(nodes.detectors[0]!.counterAtStart, 1);
  assert.equal(nodes.isRefused(0, 1), true);
});
