/**
 * A simulation of a healthy cluster with unequal distances, links and disks, which all suffice for
 * its steady load. Ordinary events happen, and `check` must blame no node.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { drawRateCase, LoadedCluster } from "./rates.ts";

/** The number of events, and the time from one to the next, in seconds. */
const EVENTS = { count: 3, seconds: 15 };
/** A link carries at least this multiple of the load. A leader sends each message three times. */
const LINK_FACTOR_MIN = 10;

/** An event at one machine. `bytes` is its size. */
type Event = (cluster: DirectedCluster, at: { machine: Machine; bytes: number }) => Promise<void>;

const burst: Event = async (cluster, { bytes, machine }) => {
  using kafka = await SimKafkaClient.connect(cluster, "client", machine.host);
  const batch = keyedBatch([{ key: "k", value: "v".repeat(bytes / 8) }]);
  for (let left = 8; left > 0; left--) await kafka.produce("t", batch);
};

const replay: Event = async (cluster, { bytes, machine }) => {
  await Promise.all(Array.from({ length: 3 }, async () => {
    using kafka = await SimKafkaClient.connect(cluster, "client", machine.host);
    for (let left = bytes; left > 0; left -= 500_000) await kafka.fetch("t", 0, { waitMs: 0 });
  }));
};

/** The node misses a burst, and then copies it. */
const repair: Event = async (cluster, { bytes, machine }) => {
  machine.kill();
  await sleep(cluster.clock, 2000);
  const written = burst(cluster, {
    bytes,
    machine: cluster.machines.find((each) => each !== machine)!,
  });
  await Promise.all([written, sleep(cluster.clock, 3000).then(() => machine.start())]);
};

const busyMoment: Event = async ({ clock }, { machine }) => {
  for (let left = 33; left > 0; left--) {
    machine.pause();
    await sleep(clock, 100);
    machine.resume();
    await sleep(clock, 50);
  }
};

/**
 * Runs one case. Returns the verdicts that would have failed `check`, and those that it would only
 * have noted.
 */
export async function runUnevenCase(
  seed: number,
): Promise<{ blames: string[]; yields: string[] }> {
  const random = new SeededRandom(`uneven ${seed}`);
  const between = (min: number, max: number) => min * (max / min) ** (random.nextU32() / 2 ** 32);
  const loadBytesPerSecond = Math.round(between(3e3, 2e5));
  const loaded = await LoadedCluster.start({ ...drawRateCase(seed), loadBytesPerSecond });
  const { cluster, cluster: { clock, machines, network } } = loaded;
  const distancesMs = new Map(machines.map(({ host }) => [host, between(0.1, 50)]));
  // A simulated link has only one bottleneck, so it must be at the same end of all links.
  const isInbound = random.chance(0.5);
  for (const machine of machines) {
    loaded.slowDown(machine, { flushMs: between(0.2, 50) });
    machine.drive.bytesPerSecond = between(3e6, 1e9);
    const bytesPerSecond = between(Math.max(5e5, LINK_FACTOR_MIN * loadBytesPerSecond), 1e9);
    const bottleneck = { bytesPerSecond, freeAtMs: 0 };
    for (const other of ["client", ...distancesMs.keys()]) {
      const delayMs = Math.max(distancesMs.get(machine.host)!, distancesMs.get(other) ?? 0);
      if (isInbound) network.limit(other, machine.host, { bottleneck, delayMs });
      else network.limit(machine.host, other, { bottleneck, delayMs });
    }
  }
  const blames = new Set<string>();
  const yields = new Set<string>();
  for (let left = EVENTS.count; left > 0; left--) {
    const event = random.pick([burst, replay, repair, busyMoment]);
    const machine = random.chance(0.5) ? loaded.leader : random.pick(machines);
    const ended = event(cluster, { machine, bytes: between(5e5, 6e6) });
    for (let second = 0; second < EVENTS.seconds; second++) {
      await clock.runFor(1000);
      for (const { node } of machines) {
        // A starting node has no status, and `check` reports a node that is down as such.
        const status = await clock.settle(
          Promise.resolve(node?.broker.status()).catch(() => undefined),
        );
        if (status?.yieldReason !== undefined) yields.add(`node ${status.id}`);
        for (const { node: id, reason } of status?.impaired ?? []) {
          if (machines[id - 1]!.node) blames.add(`${event.name}: node ${id}: ${reason}`);
        }
      }
    }
    await clock.settle(ended);
  }
  loaded.finish();
  return { blames: [...blames], yields: [...yields] };
}
