/**
 * Builds a template: the files of a stopped node that has used every feature, and a record of what
 * it acknowledged.
 *
 * @module
 */

import assert from "node:assert/strict";
import { cpSync, readdirSync } from "node:fs";
import type { Cluster } from "../../server/protocols/http/api.ts";
import { RollbackCounterLog } from "../../server/cluster/rollback_detection/rollback_counter_log.ts";
import { Fences } from "../../server/replication/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { openLogStore } from "../../storage/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { pause, until } from "../cluster/load.ts";
import {
  acquire,
  commitOffset,
  consume,
  endTransaction,
  initProducer,
  type Message,
  produce,
  type Producer,
  QUEUE,
  readTopic,
} from "./clients.ts";
import { DAY_MS, Site } from "./site.ts";

/** How a template's node ran and stopped. */
export interface Variant {
  name: string;
  hasBucket: boolean;
  isKilled: boolean;
}

/** All variants. */
export const VARIANTS: readonly Variant[] = [
  { name: "stopped", hasBucket: false, isKilled: false },
  { name: "killed", hasBucket: false, isKilled: true },
  { name: "stopped-bucket", hasBucket: true, isKilled: false },
  { name: "killed-bucket", hasBucket: true, isKilled: true },
];

/** An acknowledged message. */
export interface Written extends Message {
  producerId?: string;
  /**
   * Without a state, the message is committed and not consumed yet. The probes commit the `open`
   * messages.
   */
  state?: "aborted" | "open" | "delayed" | "consumed" | "overwritten";
}

/** All that a node has acknowledged. */
export interface Contents {
  topics: Record<string, Written[]>;
  /** The offsets that each group has committed, in order. */
  commits: Record<string, number[]>;
  producers: Record<"idempotent" | "alternating" | "open" | "abandoned", Producer>;
}

/** The queue's dead-letter topic. */
export const DEAD_LETTERS = "dlq.jobs.workers";
/** The user. */
export const USER = "reader";

/** Enough metadata changes for a Raft snapshot. */
const SETTING_CHANGES = 1030;
const COMPLETE_RESTORE_POINT = /restore-points\/.+\/(?!.*partial)/;
const TICK_MS = 500;
const ROUNDS_PER_RUN = 9;
/** Some messages share a sector, and others span several. */
const PADDING_BYTES = [20, 150, 700, 40, 2000];
const TOPICS = [
  "plain",
  "idempotent",
  "transactional",
  "compacted",
  "jobs",
  "cursor",
  "tiered",
  "bulk",
];
/** The last messages. They bypass the journal, and fill several extents of an open segment. */
const BULK = { count: 14, paddingBytes: 100_000 };

/** Returns the folder with an earlier copy of a template's data directory. */
export function olderFolderOf(folder: string): string {
  return `${folder}-older`;
}

/** Runs the workload in `folder`, and stops or kills the node. */
export async function buildTemplate(folder: string, variant: Variant): Promise<Contents> {
  await Deno.mkdir(`${folder}/bucket`, { recursive: true });
  const site = new Site(folder, variant);
  try {
    assert.ok(await site.start(), site.lines.join("\n"));
    const workload = new Workload(site, await createContents(site, variant));
    await workload.run();
    await site.node.kill();
    assert.ok(await site.start());
    await workload.run();
    await until(
      "a segment is compacted",
      async () =>
        (await readTopic(site, "compacted")).length < workload.contents.topics.compacted!.length,
    );
    await until(
      "sealed logs are cold",
      () => [...Deno.readDirSync(`${folder}/data`)].some(({ name }) => name.startsWith("cold-")),
    );
    if (variant.hasBucket) await untilBackedUp(site);
    await site.stop();
    cpSync(`${folder}/data`, `${olderFolderOf(folder)}/data`, { recursive: true });
    await addClusterRecords(folder);
    // Each erasure pass writes a checkpoint, which would leave the journal empty.
    site.node.options.environment!.WALRUS_MONITOR_CHECK_MS = "60000";
    assert.ok(await site.start());
    await until("the first erasure pass ends", async () => {
      const { backgroundJobs } = await site.http<Cluster>("GET /cluster");
      return backgroundJobs.some(({ lastSuccess, name }) =>
        name === "erasure" && lastSuccess !== null
      );
    });
    await workload.run();
    await workload.writeBulk();
    if (variant.hasBucket) await untilBackedUp(site);
    if (!variant.isKilled) await site.stop();
    return workload.contents;
  } finally {
    await site.node.kill();
  }
}

async function createContents(site: Site, { hasBucket }: Variant): Promise<Contents> {
  const settings: Record<string, object> = {
    compacted: { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01" },
    tiered: hasBucket ? { "remote.storage.enable": "true", "local.retention.ms": "0" } : {},
  };
  for (const name of [...TOPICS, "ticks"]) {
    await site.http("POST /topics", { name, settings: settings[name] ?? {} });
  }
  for (let i = 0; i < SETTING_CHANGES; i++) {
    await site.http("PATCH /topics/plain", { settings: { "max.message.bytes": `${100_000 + i}` } });
  }
  const { success, text } = await site.shell(`
    echo damage-test-password | walrus cli --data-dir data users add ${USER} --yes
    walrus cli --data-dir data grant anonymous alter cluster`);
  assert.ok(success, text);
  await until("the coordinator is ready", async () => Boolean(await initProducer(site, "open")));
  return {
    topics: Object.fromEntries([...TOPICS, DEAD_LETTERS].map((name) => [name, []])),
    commits: { billing: [], audit: [] },
    producers: {
      idempotent: await initProducer(site, null),
      alternating: await initProducer(site, "alternating"),
      open: await initProducer(site, "open"),
      abandoned: await initProducer(site, "abandoned"),
    },
  };
}

/**
 * Adds what a node writes only in a segment recovery, or while it has peers: fences and rollback
 * counters.
 */
async function addClusterRecords(folder: string): Promise<void> {
  const disk = await openDisk({ directory: `${folder}/data` });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  const fences = await Fences.open(store);
  const counters = await RollbackCounterLog.open(store);
  for (const segment of [1, 2]) {
    await fences.add({ partition: "plain", segment });
    await counters.write(new Map());
  }
  await store.close();
  await disk.close();
}

async function untilBackedUp(site: Site): Promise<void> {
  // The HTTP API caches its list of restore points for a minute.
  const count = (pattern: RegExp) =>
    readdirSync(`${site.folder}/bucket`, { recursive: true, encoding: "utf8" }).filter((path) =>
      pattern.test(path)
    ).length;
  const before = count(COMPLETE_RESTORE_POINT);
  await until("a whole backup cycle has run, and segments are in a manifest", async () => {
    // An idle cluster rarely writes a restore point.
    await site.http("POST /topics/ticks/messages", { value: "tick" });
    await pause(TICK_MS);
    return count(COMPLETE_RESTORE_POINT) >= before + 2 && count(/manifests/) > 0;
  });
}

/** Uses every feature, and records the results in `contents`. */
class Workload {
  readonly #site: Site;
  #round = 0;

  constructor(site: Site, readonly contents: Contents) {
    this.#site = site;
  }

  async run(): Promise<void> {
    for (let i = 0; i < ROUNDS_PER_RUN; i++, this.#round++) {
      for (const topic of ["plain", "tiered", "cursor"]) {
        await this.#append(topic);
        await this.#append(topic);
      }
      await this.#append("idempotent", { producer: this.contents.producers.idempotent });
      this.#markConsumed("cursor", await consume(this.#site));
      await this.#writeKeys();
      await this.#commitOffsets();
      await this.#runTransactions();
      await this.#runJobs();
    }
    const count = this.contents.topics[DEAD_LETTERS]!.length;
    await until(
      "the dead letters are written",
      async () => (await readTopic(this.#site, DEAD_LETTERS)).length === count,
    );
  }

  async writeBulk(): Promise<void> {
    for (let i = 0; i < BULK.count; i++) await this.#append("bulk");
  }

  async #writeKeys(): Promise<void> {
    const key = `key-${this.#round % 3}`;
    for (const old of this.contents.topics.compacted!) {
      if (old.key === key) old.state = "overwritten";
    }
    await this.#append("compacted", { key });
    await this.#append("compacted", { key: `once-${this.#round}` });
  }

  async #commitOffsets(): Promise<void> {
    // The last commit of `audit` is in an old segment.
    for (const group of this.#round < 3 ? ["billing", "audit"] : ["billing"]) {
      await commitOffset(this.#site, { group, offset: this.#round });
      this.contents.commits[group]!.push(this.#round);
    }
  }

  /**
   * One producer alternates between commits and aborts. Two others start halfway, and stay open.
   */
  async #runTransactions(): Promise<void> {
    const { abandoned, alternating, open } = this.contents.producers;
    const topic = "transactional";
    const committed = this.#round % 2 === 0;
    for (let i = 0; i < 2; i++) {
      await this.#append(topic, { producer: alternating, ...!committed && { state: "aborted" } });
      await this.#append(topic);
    }
    if (this.#round > 1.5 * ROUNDS_PER_RUN) {
      await this.#append(topic, { producer: open, state: "open" });
      await this.#append(topic, { producer: abandoned, state: "aborted" });
    }
    await endTransaction(this.#site, alternating, { committed });
  }

  async #runJobs(): Promise<void> {
    await this.#append("jobs");
    await this.#append("jobs", this.#round % 2 === 0 ? { state: "delayed" } : {});
    await until("a job is acknowledged", async () => {
      const [job] = await acquire(this.#site, 1);
      const isRejected = this.#round % 4 === 0;
      if (job === undefined) return false;
      await this.#site.http(`POST ${QUEUE}/${isRejected ? "reject" : "accept"}`, {
        receipts: [job.receipt],
      });
      this.#markConsumed("jobs", job.value);
      const letters = this.contents.topics[DEAD_LETTERS]!;
      if (isRejected) letters.push({ offset: letters.length, key: "k", value: job.value });
      return true;
    });
  }

  #markConsumed(topic: string, value: string | null): void {
    this.contents.topics[topic]!.find((each) => each.value === value)!.state = "consumed";
  }

  async #append(
    topic: string,
    { key = "k", producer, state }: { key?: string; producer?: Producer } & Pick<Written, "state"> =
      {},
  ): Promise<void> {
    const written = this.contents.topics[topic]!;
    const paddings = topic === "bulk" ? [BULK.paddingBytes] : PADDING_BYTES;
    const padding = "x".repeat(paddings[written.length % paddings.length]!);
    const value = `${topic}-${written.length} ${padding}`;
    const headers = state === "delayed"
      ? [{ name: "walrus-deliver-after", value: `${Date.now() + DAY_MS}` }]
      : [];
    const offset = producer
      ? await produce(this.#site, { topic, key, value, producer })
      : (await this.#site.http<Message>(`POST /topics/${topic}/messages`, { key, value, headers }))
        .offset;
    written.push({
      offset,
      key,
      value,
      ...state && { state },
      ...producer && { producerId: producer.id },
    });
  }
}
