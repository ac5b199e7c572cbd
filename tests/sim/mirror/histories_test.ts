/** Random histories of a mirror, with faults on both sides and between them. */

import assert from "node:assert/strict";
import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { administer } from "../clients/administer.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { SeededRandom } from "../world/mod.ts";
import { batchOf, ClusterPair, commit, committed, MIRROR, readAll } from "./cluster_pair.ts";

const PARTITIONS = ["t", "t/1", "u"];

/** Owns the clients and the faults of one history. */
class History {
  readonly #pair: ClusterPair;
  readonly #random: SeededRandom;
  #isRunning = true;
  #serial = 0;

  constructor(pair: ClusterPair, seed: number) {
    this.#pair = pair;
    this.#random = new SeededRandom(`mirror ${seed}`);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  /** Calls random nodes of a cluster until {@link settle}. Calls may fail. */
  async repeat(
    { clock, machines }: DirectedCluster,
    call: (broker: Broker) => Promise<unknown>,
  ): Promise<void> {
    while (this.#isRunning) {
      administer(clock, this.pick(machines), call).catch(() => {});
      await sleep(clock, this.#random.below(400));
    }
  }

  /** Returns unique values. */
  values(prefix: string): string[] {
    return Array.from({ length: this.pick([1, 3]) }, () => `${prefix} ${this.#serial++}`);
  }

  /** Writes a batch, sometimes in a transaction. */
  readonly produce = async (broker: Broker): Promise<unknown> => {
    const partition = this.pick(PARTITIONS);
    const values = this.values("source");
    const appends = broker.openAppends();
    if (this.#random.below(4) > 0) {
      return await appends.append(
        partition,
        batchOf(values, { codec: this.pick(["none", "lz4"]) }),
      );
    }
    const calls = (broker as ClusterBroker).transactionAdmin;
    const transactionalId = values[0]!;
    const producer = await calls.init(transactionalId, { timeoutMs: 2000, owner: "" });
    await appends.append(partition, batchOf(values, { ...producer, isTransactional: true }), {
      transactionalId,
      mayAdd: true,
    });
    await calls.end(producer, { isCommit: this.pick([true, false]), isAwaited: true });
  };

  /** Begins a fault, runs for a while, and ends it. */
  async fault(): Promise<void> {
    const { source, target, target: { clock, network } } = this.#pair;
    const { machines } = this.pick([source, target, target]);
    const machine = this.pick(machines);
    const hosts = (all: typeof machines) =>
      all.filter((each) => each !== machine).map(({ host }) => host);
    this.pick([
      () => machine.kill(),
      () => machine.crash(),
      () => machine.pause(),
      () => network.partition([machine.host], hosts(machines)),
      () => network.partition([machine.host], [this.pick(hosts(machines))]),
      () => network.partition(hosts(source.machines), hosts(target.machines)),
    ])();
    await clock.runFor(this.#random.below(3000));
    network.healAll();
    machine.resume();
    machine.start();
    await clock.runFor(this.#random.below(1500));
  }

  /** Stops the clients, and lets their last calls and transactions end. */
  async settle(): Promise<void> {
    this.#isRunning = false;
    await this.#pair.target.clock.runFor(12_000);
  }
}

async function startedPair(seed: number): Promise<ClusterPair> {
  const pair = await ClusterPair.start(`${seed}`, { nodes: 3, partitions: 2 });
  await pair.source.administer((broker) => broker.register("u"));
  await pair.startMirror();
  return pair;
}

for (const seed of testSeeds(2)) {
  Deno.test(`A forced promotion keeps copies, writes and groups apart (seed ${seed})`, async () => {
    const pair = await startedPair(seed);
    const history = new History(pair, seed);
    const { source, target } = pair;
    const acknowledged: { partition: string; offset: number; value: string }[] = [];
    /** High watermarks from after the promotion returned. */
    const ends = new Map<string, number>();
    let hasMoved = false;
    let isPromoting = false;
    history.repeat(source, history.produce);
    history.repeat(source, async (broker) => {
      const { lastStableOffset: offset } = await broker.listOffsets("t");
      for (const group of ["g", "mover"]) await commit(broker, { group, partition: "t", offset });
    });
    history.repeat(target, async (broker) => {
      const partition = history.pick(PARTITIONS);
      const values = history.values("target");
      const offset = await broker.openAppends().append(partition, batchOf(values));
      acknowledged.push({ partition, offset, value: isPromoting ? values[0]! : "too early" });
    });
    await history.fault();
    history.repeat(target, async (broker) => {
      if (!hasMoved) await commit(broker, { group: "mover", partition: "t", offset: 0 });
      hasMoved = true;
    });
    const promote = async (broker: Broker) => {
      isPromoting = true;
      await broker.mirrors.promote({ name: MIRROR, topics: null, isForced: true });
      await Promise.all(
        PARTITIONS.map(async (name) =>
          ends.getOrInsert(name, (await broker.listOffsets(name)).highWatermark)
        ),
      );
    };
    target.clock.after(
      history.pick([0, 1000, 2500]),
      () => {
        void administer(target.clock, history.pick(target.machines), promote).catch(() => {});
      },
    );
    for (let count = 0; count < 3; count++) await history.fault();
    await history.settle();
    const { topics } = target.machines[0]!.node!.inspect().metadata;
    assert.equal(!topics.get("t")!.mirror, !topics.get("u")!.mirror, "all topics or none");
    await target.administer(promote);
    for (const partition of PARTITIONS) {
      const { end, messages } = await readAll(target, partition);
      const original = await readAll(source, partition);
      const [copyEnd = end] = messages.entries().find(([, value]) => value.startsWith("target")) ??
        [];
      const copied = [...messages].filter(([, value]) => value.startsWith("source"));
      assert.deepEqual(copied, [...original.messages].filter(([offset]) => offset < copyEnd));
      assert.ok(copyEnd <= ends.get(partition)!, "MR7");
      assert.ok((await committed(target, partition) ?? 0) <= copyEnd, "MR8");
      for (const write of acknowledged) {
        if (write.partition === partition) assert.equal(messages.get(write.offset), write.value);
      }
    }
    if (hasMoved) assert.equal(await committed(target, "t", "mover"), 0, "MR9");
    pair.finish();
  });

  Deno.test(`A mirror copies each offset exactly, despite faults (seed ${seed})`, async () => {
    const pair = await startedPair(seed);
    const history = new History(pair, seed);
    history.repeat(pair.source, history.produce);
    history.repeat(
      pair.target,
      (broker) =>
        broker.openAppends().append(history.pick(PARTITIONS), batchOf(history.values("target"))),
    );
    for (let count = 0; count < 5; count++) await history.fault();
    await history.settle();
    await pair.assertCopied(...PARTITIONS);
    pair.finish();
  });
}
