/**
 * Uses the embedded log as an untidy program would, on a small disk that keeps filling up.
 *
 * The store simulation scales all limits down. This fuzzer keeps the library's defaults, and makes
 * only public calls. Appends of one byte to a megabyte arrive in bursts and during commits, a
 * consumer frees space, another program takes space and returns it, and the process restarts, often
 * without `close()`. The seed determines the entire run, including the durability mode.
 *
 * The rules are:
 *
 * - The only allowed error is `DiskFullError`.
 * - Every acknowledged entry is readable until it is consumed. A power loss may take only the
 *   entries and commits that were not synced.
 * - The first append after space has returned succeeds.
 * - When everything is consumed and nothing else fills the disk, appends succeed, and `close()`
 *   leaves no entry and at most {@link DRAINED_BYTES_MAX}.
 *
 * Run seeds with `deno run -A tests/sim/storage/full_disk_fuzzer.ts FROM COUNT`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { INTAKE_LIMITS } from "../../../storage/library/intake.ts";
import { Walrus } from "../../../storage/library/walrus.ts";
import { DiskFullError, type FsyncPolicy, LogClosedError } from "../../../storage/mod.ts";
import { enableSlowAssertions, silentLogger } from "../../../world/mod.ts";
import { print } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../world/mod.ts";

const MB = 1_000_000;
const DISK_BYTES = { min: 5 * MB, max: 80 * MB };
const ENTRY_BYTES_MAX = MB;
const TOPIC_COUNTS = [1, 3, 4, 6, 12, 40];
/** A run ends when the disk has rejected appends in this many steps, or after `STEPS_MAX`. */
const FULL_STEPS_MAX = 40;
const STEPS_MAX = 400;
const FSYNC_POLICIES: readonly FsyncPolicy[] = ["each", "none", "none", { ms: 200 }];
/** Maximum size of a closed log without unconsumed entries: two data files and the reserve. */
const DRAINED_BYTES_MAX = 48 * 2 ** 20;

/** Each payload is a slice of these bytes. They contain no zero, which unwritten space has. */
const NOISE = Uint8Array.from(
  { length: 2 * ENTRY_BYTES_MAX },
  (_, index) => 1 + (Math.imul(index, 2654435761) >>> 24) % 255,
);

/** A topic, and its acknowledged entries. */
interface TopicModel {
  readonly name: string;
  readonly payloadsByOffset: Map<number, Uint8Array>;
  /** One past the last acknowledged entry. */
  endOffset: number;
  /** The read position that the log has acknowledged. */
  readOffset: number;
  /** The two offsets above, as of the last sync. A power loss can't move them further back. */
  synced: { endOffset: number; readOffset: number };
  /** The furthest that the read position can be. Even a call that fails may have moved it. */
  readOffsetMax: number;
  isConsuming: boolean;
  /** The number of append calls, and the number of the last one that succeeded. */
  calledCount: number;
  lastResolvedCall: number;
}

function newTopic(name: string): TopicModel {
  const start = { endOffset: 0, readOffset: 0 };
  const reader = { readOffsetMax: 0, isConsuming: false };
  const writer = { calledCount: 0, lastResolvedCall: 0 };
  return { name, payloadsByOffset: new Map(), ...start, synced: start, ...reader, ...writer };
}

/** One run. It owns a simulated drive, the log on it, and the model of that log. */
class FullDiskFuzzer {
  readonly #clock = new SimClock();
  readonly #random: SeededRandom;
  readonly #drive: SimDrive;
  readonly #diskBytes: number;
  readonly #topics: TopicModel[];
  /**
   * The share of large entries. With few, the journal fills the disk; with many, the extents do.
   */
  readonly #largeShare: number;
  readonly #fsync: FsyncPolicy;
  #walrus!: Walrus;
  /** The calls of the running process that have not settled. */
  #calls = new Set<Promise<unknown>>();
  #rejectedCount = 0;
  #bootCount = 0;
  /** Whether the last restart may have lost what was acknowledged without a sync. */
  #mayLackUnsynced = false;
  #failure: unknown = null;

  constructor(seed: number) {
    const random = new SeededRandom(seed);
    this.#random = random;
    this.#diskBytes = this.#drawSize(DISK_BYTES);
    this.#largeShare = random.pick([0.1, 0.5, 0.9, 1]);
    this.#fsync = random.pick(FSYNC_POLICIES);
    this.#topics = Array.from({ length: random.pick(TOPIC_COUNTS) }, (_, at) => newTopic(`${at}`));
    this.#drive = new SimDrive({
      clock: this.#clock,
      random: random.fork("drive"),
      latencyMs: { min: 0, max: 1 },
      capacityBytes: this.#diskBytes,
    });
  }

  async run(): Promise<void> {
    const disable = enableSlowAssertions((error) => this.#failure ??= error);
    try {
      await this.#open();
      let fullSteps = 0;
      for (let step = 0; step < STEPS_MAX && fullSteps < FULL_STEPS_MAX; step++) {
        const before = this.#rejectedCount;
        await this.#operate();
        if (this.#failure !== null) throw this.#failure;
        if (this.#rejectedCount > before) fullSteps++;
      }
      await this.#resume();
      await this.#drain();
    } finally {
      disable();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  async #operate(): Promise<void> {
    const choice = this.#random.below(100);
    if (choice < 75) await this.#appendBurst();
    else if (choice < 88) this.#consume(this.#random.pick(this.#topics));
    else if (choice < 93) this.#changeFreeSpace();
    else if (choice < 94) this.#track(this.#markSyncedAfter(this.#walrus.sync()));
    else if (choice < 96) await this.#clock.runFor(this.#random.below(1000));
    else if (choice < 98) await this.#verify();
    else {
      await this.#restart(this.#random.pick(["close", "kill", "power loss"]));
      await this.#reconcile();
    }
  }

  /** Appends to several topics at once. Small appends follow while the commit is in flight. */
  async #appendBurst(): Promise<void> {
    const random = this.#random;
    for (let left = 1 + random.below(Math.min(8, this.#topics.length + 1)); left > 0; left--) {
      const isLarge = random.chance(this.#largeShare);
      const min = isLarge ? ENTRY_BYTES_MAX / 2 : 1;
      this.#append(random.pick(this.#topics), this.#drawSize({ min, max: ENTRY_BYTES_MAX }));
    }
    for (let left = random.below(6); left > 0; left--) {
      this.#append(random.pick(this.#topics), this.#drawSize({ min: 1, max: 1000 }));
      await this.#clock.step();
    }
    if (random.chance(0.7)) await this.#settleCalls();
  }

  /** Appends one entry, or a batch of the same total size. */
  #append(topic: TopicModel, lengthBytes: number): void {
    const count = this.#random.chance(0.7) ? 1 : this.#drawSize({ min: 2, max: 30 });
    const entryBytes = Math.floor(lengthBytes / count);
    const payloads = Array.from({ length: count }, () => {
      const start = this.#random.below(NOISE.length - entryBytes);
      return NOISE.subarray(start, start + entryBytes);
    });
    const walrus = this.#walrus;
    const appending = count === 1
      ? walrus.appendForTopic(topic.name, payloads[0]!)
      : walrus.batchAppendForTopic(topic.name, payloads);
    const callNumber = ++topic.calledCount;
    this.#track(appending.then((offset) => {
      if (walrus !== this.#walrus) return;
      assert(offset >= topic.endOffset, `topic ${topic.name} used offset ${offset} twice`);
      assert(callNumber > topic.lastResolvedCall, `topic ${topic.name} reordered its appends`);
      topic.lastResolvedCall = callNumber;
      for (const [at, payload] of payloads.entries()) {
        topic.payloadsByOffset.set(offset + at, payload);
      }
      topic.endOffset = offset + count;
    }));
  }

  #consume(topic: TopicModel): void {
    if (topic.isConsuming || topic.readOffset >= topic.endOffset) return;
    topic.isConsuming = true;
    const walrus = this.#walrus;
    const offset = Math.min(
      topic.endOffset,
      topic.readOffset + this.#drawSize({ min: 1, max: 60 }),
    );
    const consuming = this.#random.chance(0.6) ? this.#commit(topic, offset) : this.#read(topic);
    this.#track(
      consuming.catch((error) => {
        // A call that the full disk rejects is retried, and `close()` may come in between.
        if (!(error instanceof LogClosedError)) throw error;
      }).finally(() => topic.isConsuming &&= walrus !== this.#walrus),
    );
  }

  async #commit(topic: TopicModel, offset: number): Promise<void> {
    const walrus = this.#walrus;
    topic.readOffsetMax = Math.max(topic.readOffsetMax, offset);
    await walrus.commit(topic.name, offset);
    if (walrus === this.#walrus) topic.readOffset = offset;
  }

  /** Consumes entries with a read that advances the position. */
  async #read(topic: TopicModel): Promise<void> {
    const walrus = this.#walrus;
    const { name, readOffsetMax } = topic;
    const maxBytes = this.#drawSize({ min: 1, max: 4 * MB });
    topic.readOffsetMax = Infinity;
    const payloads = this.#random.chance(0.3)
      ? [await walrus.readNext(name, { checkpoint: true })]
      : await walrus.batchReadForTopic(name, { maxBytes, checkpoint: true });
    if (walrus !== this.#walrus) return;
    for (const payload of payloads) {
      const offset = topic.readOffset++;
      // The model lacks the entries that a crash kept without an acknowledgement.
      const expected = topic.payloadsByOffset.get(offset) ?? payload;
      const isIntact = payload !== null && Buffer.compare(payload, expected!) === 0;
      assert(isIntact, `topic ${name} returned a wrong entry at offset ${offset}`);
    }
    topic.readOffsetMax = Math.max(readOffsetMax, topic.readOffset);
  }

  /** Records that everything acknowledged so far is durable, once `syncing` has succeeded. */
  async #markSyncedAfter(syncing: Promise<void>): Promise<void> {
    const walrus = this.#walrus;
    const offsets = this.#topics.map(({ endOffset, readOffset }) => ({ endOffset, readOffset }));
    await syncing;
    if (walrus !== this.#walrus) return;
    for (const [index, topic] of this.#topics.entries()) topic.synced = offsets[index]!;
  }

  /** Another program takes nearly all free space, or gives it back. */
  #changeFreeSpace(): void {
    const leftBytes = this.#random.pick([0, this.#random.below(2 * MB), Infinity, Infinity]);
    this.#drive.capacityBytes = Math.min(this.#diskBytes, this.#drive.usedBytes + leftBytes);
  }

  async #restart(ending: "close" | "kill" | "power loss"): Promise<void> {
    if (ending === "close") {
      this.#track(this.#markSyncedAfter(this.#walrus.close()));
      await this.#settleCalls();
    }
    if (ending === "power loss") {
      this.#drive.crash();
      this.#bootCount++;
    } else this.#drive.kill();
    await this.#open();
    this.#mayLackUnsynced = ending === "power loss" && this.#fsync !== "each";
  }

  /** Checks the offsets that a restart has recovered, and continues from them. */
  async #reconcile(): Promise<void> {
    for (const topic of this.#topics) {
      const { name } = topic;
      const least = this.#mayLackUnsynced ? topic.synced : topic;
      const endOffset = this.#walrus.topicEntryCount(name);
      const readOffset = await this.#clock.settle(this.#walrus.topicReadOffset(name));
      assert(endOffset >= least.endOffset, `topic ${name} lost offset ${endOffset}`);
      assert(readOffset >= least.readOffset, `topic ${name} lost its read position`);
      const isSkipping = readOffset > Math.min(endOffset, topic.readOffsetMax);
      assert(!isSkipping, `topic ${name} skips to offset ${readOffset}`);
      for (const offset of topic.payloadsByOffset.keys()) {
        if (offset >= endOffset) topic.payloadsByOffset.delete(offset);
      }
      Object.assign(topic, {
        endOffset,
        readOffset,
        readOffsetMax: readOffset,
        isConsuming: false,
      });
    }
    await this.#verify();
  }

  /** Space returns, and the new entries must overwrite none of the old ones. */
  async #resume(): Promise<void> {
    await this.#settleCalls();
    this.#drive.capacityBytes = Infinity;
    this.#rejectedCount = 0;
    for (let burst = 0; burst < 3; burst++) await this.#appendBurst();
    await this.#verify();
    assert.equal(this.#rejectedCount, 0, "appends resume when space returns");
    await this.#restart("close");
    await this.#reconcile();
  }

  /** Everything is consumed. Then the process may end, and the next one uses only a new topic. */
  async #drain(): Promise<void> {
    for (const topic of this.#topics) {
      await this.#clock.settle(this.#commit(topic, topic.endOffset));
    }
    const capacityBytes = Math.max(this.#diskBytes, this.#drive.usedBytes);
    this.#drive.capacityBytes = capacityBytes;
    if (this.#random.chance(0.7)) await this.#restart("kill");
    const payload = NOISE.subarray(0, Math.min(ENTRY_BYTES_MAX, Math.round(capacityBytes / 50)));
    for (let bytes = 0; bytes < capacityBytes; bytes += payload.length) {
      const offset = await this.#clock.settle(this.#walrus.appendForTopic("last", payload))
        .catch((error) => assert.fail(`a drained log rejects an append: ${error}`));
      await this.#clock.settle(this.#walrus.commit("last", offset + 1));
    }
    await this.#clock.settle(this.#walrus.close());
    for (const name of this.#walrus.topicEntryCounts().keys()) {
      assert.equal(this.#walrus.topicSize(name), 0, `topic ${name} keeps consumed entries`);
    }
    const { usedBytes } = this.#drive;
    assert(usedBytes <= DRAINED_BYTES_MAX, `a drained log takes ${usedBytes} bytes`);
  }

  async #open(): Promise<void> {
    this.#calls = new Set();
    const world = {
      disk: this.#drive.mount(),
      clock: this.#clock,
      random: this.#random,
      logger: silentLogger,
    };
    // A large intake that starts at once is the one that a full disk most often blocks.
    const eager = { ...INTAKE_LIMITS, commitsMin: 1, fileBytesMin: 256 << 10 };
    const intakeLimits = this.#random.pick([INTAKE_LIMITS, eager]);
    const bootId = `boot ${this.#bootCount}`;
    const opening = Walrus.openIn(world, { bootId, fsync: this.#fsync, intakeLimits });
    this.#walrus = await this.#clock.settle(opening);
  }

  /** Reads every acknowledged entry that is not consumed. */
  async #verify(): Promise<void> {
    await this.#settleCalls();
    for (const { name, payloadsByOffset, readOffset } of this.#topics) {
      for (const [offset, payload] of payloadsByOffset) {
        if (offset < readOffset) continue;
        const reading = this.#walrus.readFrom(name, offset, { maxBytes: 0 });
        const [entry] = await this.#clock.settle(reading).catch((error) =>
          assert.fail(`topic ${name} lost offset ${offset}: ${error}`)
        );
        const isIntact = entry !== undefined && Buffer.compare(entry.payload, payload) === 0;
        assert(isIntact, `topic ${name} lost offset ${offset}`);
      }
    }
  }

  #track(call: Promise<unknown>): void {
    const calls = this.#calls;
    const settled = call.catch((error) => {
      if (calls !== this.#calls) return; // Its process has ended.
      if (error instanceof DiskFullError) this.#rejectedCount++;
      else this.#failure ??= error;
    }).finally(() => calls.delete(settled));
    calls.add(settled);
  }

  async #settleCalls(): Promise<void> {
    await this.#clock.settle(Promise.all(this.#calls));
    if (this.#failure !== null) throw this.#failure;
  }

  /** Returns a size for which each order of magnitude is equally likely. */
  #drawSize({ min, max }: { min: number; max: number }): number {
    return Math.round(min * (max / min) ** (this.#random.below(1001) / 1000));
  }
}

/** Runs one seed. @throws {AssertionError} with the command that repeats it. */
export async function fuzzFullDisk(seed: number): Promise<void> {
  await new FullDiskFuzzer(seed).run().catch((error) => {
    const command = `deno run -A tests/sim/storage/full_disk_fuzzer.ts ${seed} 1`;
    const message = `Seed ${seed} fails: ${error?.stack}\nTo repeat it: ${command}`;
    assert.fail(message);
  });
}

if (import.meta.main) {
  const [from = 1, count = 100] = Deno.args.map(Number);
  let failedCount = 0;
  for (let seed = from; seed < from + count; seed++) {
    await fuzzFullDisk(seed).catch((error) => {
      failedCount++;
      print(error.message);
    });
  }
  print(`${count} seeds, ${failedCount} failed`);
  Deno.exit(failedCount === 0 ? 0 : 1);
}
