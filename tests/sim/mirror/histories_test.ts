/** Random histories of a mirror, with faults on both sides and between them. */

import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { administer } from "../administer.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { SeededRandom } from "../world/mod.ts";
import { batchOf, ClusterPair } from "./cluster_pair.ts";

const PARTITIONS = ["t", "t/1"];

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
    const partition = this.pick(PARTITIONS),
      values = this.values("source"),
      appends = broker.openAppends();
    if (this.#random.below(4) > 0) {
      return await appends.append(
        partition,
        batchOf(values, { codec: this.pick(["none", "lz4"]) }),
      );
    }
    const calls = (broker as ClusterBroker).transactionAdmin, transactionalId = values[0]!;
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
    const { machines } = this.pick([source, target, target]), machine = this.pick(machines);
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

for (const seed of testSeeds(3)) {
  Deno.test(`A mirror copies each offset exactly, despite faults (seed ${seed})`, async () => {
    const pair = await ClusterPair.start(`${seed}`, { nodes: 3, partitions: PARTITIONS.length });
    const history = new History(pair, seed);
    await pair.startMirror();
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
