/**
 * Uses the embedded log as an untidy program would, on a small disk that keeps filling up.
 *
 * The store simulation scales all limits down. This fuzzer keeps the library's defaults, and makes
 * only public calls. Appends of one byte to a megabyte arrive in bursts and during commits, a
 * consumer frees space, another program takes space and returns it, and the process restarts. The
 * seed determines the entire run.
 *
 * The only allowed error is `DiskFullError`. Every acknowledged entry must be readable until it is
 * consumed, and appends must resume when space returns.
 *
 * Run seeds with `deno run -A tests/sim/storage/full_disk_fuzzer.ts FROM COUNT`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Walrus } from "../../../storage/library/walrus.ts";
import { DiskFullError, LogClosedError } from "../../../storage/mod.ts";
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
/** Appends resume within this time after space has returned. The reserve retries every 500 ms. */
const RESUME_MS = 2000;

/** Each payload is a slice of these bytes. They contain no zero, which unwritten space has. */
const NOISE = Uint8Array.from(
  { length: 2 * ENTRY_BYTES_MAX },
  (_, index) => 1 + (Math.imul(index, 2654435761) >>> 24) % 255,
);

/** A topic, and its acknowledged entries that are not consumed yet. */
interface TopicModel {
  readonly name: string;
  readonly payloadsByOffset: Map<number, Uint8Array>;
  /** One past the last acknowledged entry. */
  endOffset: number;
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
  #walrus!: Walrus;
  /** The calls of the running process that have not settled. */
  #calls = new Set<Promise<unknown>>();
  #rejectedCount = 0;
  #bootCount = 0;
  #failure: unknown = null;

  constructor(seed: number) {
    const random = new SeededRandom(seed);
    this.#random = random;
    this.#diskBytes = this.#drawSize(DISK_BYTES);
    this.#largeShare = random.pick([0.1, 0.5, 0.9, 1]);
    this.#topics = Array.from(
      { length: random.pick(TOPIC_COUNTS) },
      (_, index) => ({ name: `${index}`, payloadsByOffset: new Map(), endOffset: 0 }),
    );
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
      await this.#finish();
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
    else if (choice < 96) await this.#clock.runFor(this.#random.below(1000));
    else if (choice < 98) await this.#verify();
    else await this.#restart();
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

  #append(topic: TopicModel, lengthBytes: number): void {
    const start = this.#random.below(NOISE.length - lengthBytes);
    const payload = NOISE.subarray(start, start + lengthBytes);
    const appending = this.#walrus.appendForTopic(topic.name, payload).then((offset) => {
      assert(offset >= topic.endOffset, `topic ${topic.name} used offset ${offset} twice`);
      topic.payloadsByOffset.set(offset, payload);
      topic.endOffset = offset + 1;
    });
    this.#track(appending);
  }

  /** Commits some of the topic's entries. Even a commit that fails may have taken effect. */
  #consume({ name, payloadsByOffset }: TopicModel): void {
    const consumed = [...payloadsByOffset.keys()].slice(0, 1 + this.#random.below(12));
    if (consumed.length === 0) return;
    for (const offset of consumed) payloadsByOffset.delete(offset);
    const committing = this.#walrus.commit(name, consumed.at(-1)! + 1).catch((error) => {
      // A commit that the full disk rejects is retried, and `close()` may come in between.
      if (!(error instanceof LogClosedError)) throw error;
    });
    this.#track(committing);
  }

  /** Another program takes nearly all free space, or gives it back. */
  #changeFreeSpace(): void {
    const leftBytes = this.#random.pick([0, this.#random.below(2 * MB), Infinity, Infinity]);
    this.#drive.capacityBytes = Math.min(this.#diskBytes, this.#drive.usedBytes + leftBytes);
  }

  async #restart(): Promise<void> {
    const ending = this.#random.pick(["close", "kill", "power loss"]);
    if (ending === "close") {
      this.#track(this.#walrus.close());
      await this.#settleCalls();
    }
    if (ending === "power loss") {
      this.#drive.crash();
      this.#bootCount++;
    } else this.#drive.kill();
    await this.#open();
    await this.#verify();
  }

  /** Space returns, and the new entries must overwrite none of the old ones. */
  async #finish(): Promise<void> {
    await this.#settleCalls();
    this.#drive.capacityBytes = Infinity;
    await this.#clock.runFor(RESUME_MS / 2);
    // An append starts the reserve's next attempt, and may still be rejected.
    this.#append(this.#topics[0]!, 1);
    await this.#clock.runFor(RESUME_MS / 2);
    this.#rejectedCount = 0;
    for (let burst = 0; burst < 3; burst++) await this.#appendBurst();
    await this.#verify();
    assert.equal(this.#rejectedCount, 0, "appends resume when space returns");
    await this.#clock.settle(this.#walrus.close());
    this.#drive.kill();
    await this.#open();
    await this.#verify();
  }

  async #open(): Promise<void> {
    this.#calls = new Set();
    const world = {
      disk: this.#drive.mount(),
      clock: this.#clock,
      random: this.#random,
      logger: silentLogger,
    };
    const opening = Walrus.openIn(world, { bootId: `boot ${this.#bootCount}` });
    this.#walrus = await this.#clock.settle(opening);
  }

  /** Reads every acknowledged entry that is not consumed. */
  async #verify(): Promise<void> {
    await this.#settleCalls();
    for (const { name, payloadsByOffset } of this.#topics) {
      for (const [offset, payload] of payloadsByOffset) {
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
