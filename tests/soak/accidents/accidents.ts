/**
 * The accidents. A fault lasts until the clients have recovered from it. Then its cause is
 * repaired.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pause, until } from "../../cluster/mod.ts";
import { bulkLoad, replay } from "../day/bulk.ts";
import { eventsOf, readTimeline } from "../day/timeline.ts";
import { withSteadyProducer } from "./steady_producer.ts";
import { cutPower, type Host, type Subject } from "./subject.ts";

const BULK_MESSAGES = 200_000;
const REPLAYS = 3;
/** A steady rate that one node's disk can no longer carry, in bytes per second. */
const THROTTLED = { steady: 5e6, disk: 3e6, durationMs: 40_000 } as const;
/** A steady rate below the fair share of saturated disks, in bytes per second. */
const SHARED = { steady: 2e6, disk: 15e6, bulkProducers: 2 } as const;
/** The file system needs blocks of its own to allocate the rest. */
const FREE_BYTES = 64 * 1024;
const REFILL_MS = 50;
/** In this time, each partition gets a message. */
const NOTICE_MS = 4000;
/** The operator acts if the clients haven't recovered after this time. */
const PATIENCE_MS = 30_000;

/** What an accident acts on. */
export interface Scene extends Subject {
  /** The host with the most leaders. */
  readonly victim: Host;
  /** The accident adds each command that the operator had to run. */
  readonly steps: string[];
}

/**
 * The accidents, in their order. The replay reads the bulk load. The power loss may cost a node, so
 * it is last.
 */
export const ACCIDENTS: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  "bulk load": ({ site }) => bulkLoad(site, BULK_MESSAGES),
  "replay": ({ site }) =>
    Promise.all(Array.from({ length: REPLAYS }, () => replay(site, BULK_MESSAGES))),
  "kill": async ({ load, site, victim }) => {
    await site.kill(victim.node);
    await untilRecovered(load);
    await site.start(victim.node);
  },
  "reboot": async ({ site, victim }) => {
    await cutPower(site, victim);
    await site.start(victim.node);
  },
  // The zone's connections stay open and silent, so only timeouts detect the loss.
  "lost zone": async ({ load, victim: { node } }) => {
    node.signal("SIGSTOP");
    await untilRecovered(load).finally(() => node.signal("SIGCONT"));
  },
  "full disk": fillDisk,
  "rolling restart": ({ site, victim }) => site.roll(victim.node.options.executable!),
  "steady beside bulk": shareDisks,
  "throttled node": throttleNode,
  "power loss, one node missing": losePower,
};

/** Waits until all partitions deliver new messages. @throws {Error} if they don't. */
export async function untilRecovered(load: Subject["load"]): Promise<void> {
  await pause(NOTICE_MS);
  assert.ok(await load.drain(), "the clients did not recover");
}

function shareDisks(scene: Scene): Promise<void> {
  return withSteadyProducer({ ...scene, bytesPerSecond: SHARED.steady }, async () => {
    using limits = new DisposableStack();
    for (const { volume } of scene.hosts) limits.use(volume.limitWrites(SHARED.disk));
    const { bulkProducers: length } = SHARED;
    await Promise.all(Array.from({ length }, () => bulkLoad(scene.site, BULK_MESSAGES / length)));
  });
}

function throttleNode(scene: Scene): Promise<void> {
  return withSteadyProducer({ ...scene, bytesPerSecond: THROTTLED.steady }, async () => {
    using _limit = scene.victim.volume.limitWrites(THROTTLED.disk);
    await pause(THROTTLED.durationMs);
  });
}

/**
 * A node has preallocated files, and frees space by itself. So another program keeps taking all
 * free space, and a bulk load runs until the node gives up a segment.
 */
async function fillDisk({ findings, load, site, victim: { volume } }: Scene): Promise<void> {
  const startMs = Date.now();
  let isFilling = true;
  const keepFull = async () => {
    while (isFilling) {
      await volume.fill({ leaveBytes: FREE_BYTES });
      await pause(REFILL_MS);
    }
  };
  const suffer = async () => {
    await until("the node abandons a segment", async () => {
      await bulkLoad(site, BULK_MESSAGES / 10);
      return eventsOf(readTimeline(findings.folder), "finding").some(({ text, timeMs }) =>
        timeMs >= startMs && text.includes("abandoned")
      );
    });
    await untilRecovered(load);
  };
  await Promise.all([keepFull(), suffer().finally(() => isFilling = false)]);
  await volume.freeCapacity();
}

async function losePower({ hosts, load, site, steps, victim }: Scene): Promise<void> {
  await Promise.all(hosts.map((host) => cutPower(site, host)));
  const others = site.nodes.filter((node) => node !== victim.node);
  await Promise.all(others.map((node) => site.start(node)));
  if (await load.drain({ timeoutMs: PATIENCE_MS })) return await site.start(victim.node);
  const { executable, nodeId } = victim.node.options;
  await site.cli(`nodes remove ${nodeId} --accept-loss --yes`, others[0]);
  await untilRecovered(load);
  await site.addNode(executable!, { environment: victim.node.options.environment! });
  site.nodes.splice(site.nodes.indexOf(victim.node), 1);
  steps.push("nodes remove --accept-loss", "add a new node");
}
