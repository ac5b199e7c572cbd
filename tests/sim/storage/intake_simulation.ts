/**
 * Crashes the embedded log at random steps, while its intake is busy.
 *
 * The intake is tiny, so that it switches files every few appends. Writers and readers overlap. The
 * disk fills up, fails writes and syncs, and tears unsynced sectors on a power loss. After each
 * restart:
 *
 * - A topic is a sequence of whole appends, in the order of their calls, without a gap.
 * - It has each acknowledged entry and read position. A power loss may take the unsynced ones.
 * - The read position is not beyond what a reader has asked for.
 * - `verify` has counted the same entries before.
 *
 * At the end, the files of an earlier crash are copied over the crashed directory. The result must
 * have the same content as those files alone.
 *
 * Run seeds with `deno run -A tests/sim/storage/intake_simulation.ts FROM COUNT`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { INTAKE_NAMES } from "../../../storage/layout/mod.ts";
import { logNameOf, Walrus } from "../../../storage/library/mod.ts";
import { crc32cByTables, type FsyncPolicy, verifyStore } from "../../../storage/mod.ts";
import { enableSlowAssertions, silentLogger } from "../../../world/mod.ts";
import { print } from "../../../world/real/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../world/mod.ts";

const LIMITS = { appendBytesMax: 2000, fileBytesMin: 4096, fileBytesMax: 16_384, commitsMin: 1 };
const LIVES = 6;
const STEPS_MAX = 250;

/** What is known of a topic. An entry's text is `CALL INDEX/COUNT`, padded with spaces. */
class Model {
  /** The entries whose offsets are known. */
  texts: string[] = [];
  endOffset = 0;
  readOffset = 0;
  askedOffset = 0;
  synced = { endOffset: 0, readOffset: 0 };
  /** The first call of the running process, and the end that it has recovered. */
  life = { firstCall: 0, endOffset: 0 };
  constructor(readonly name: string) {}
}

class IntakeSimulation {
  readonly #clock = new SimClock();
  readonly #random: SeededRandom;
  readonly #drive: SimDrive;
  readonly #topics: Model[];
  /** `null` between two processes. */
  #walrus: Walrus | null = null;
  /** The files after each crash. */
  readonly #backups: Map<string, Uint8Array>[] = [];
  #calls = 0;
  #boots = 0;
  #starts = 0;
  #hasFailedSync = false;
  #failure: unknown = null;

  constructor(seed: number) {
    const random = new SeededRandom(seed);
    this.#random = random;
    const options = { clock: this.#clock, latencyMs: { min: 0, max: 1 } };
    this.#drive = new SimDrive({ ...options, random: random.fork("drive") });
    this.#topics = Array.from({ length: 1 + random.below(4) }, (_, at) => new Model(`é${at}`));
  }

  async run(): Promise<void> {
    const disable = enableSlowAssertions((error) => this.#failure ??= error);
    try {
      await this.#open();
      for (let life = 0; life < LIVES; life++) {
        await this.#work();
        await this.#restart();
        if (this.#failure !== null) throw this.#failure;
      }
      await this.#work();
      await this.#checkRestore(this.#random.pick(this.#backups));
      if (this.#failure !== null) throw this.#failure;
    } finally {
      disable();
    }
  }

  async #work(): Promise<void> {
    for (let left = this.#random.below(STEPS_MAX); left > 0; left--) {
      this.#operate(this.#walrus!, this.#random.pick(this.#topics));
      for (let steps = this.#random.below(4); steps > 0; steps--) await this.#clock.step();
    }
  }

  async #checkRestore(backup: Map<string, Uint8Array>): Promise<void> {
    const drive = this.#drive;
    const restore = async () => {
      for (const [name, bytes] of backup) drive.putFile(name, bytes.slice());
      const walrus = await this.#clock.settle(this.#start());
      const content: { readOffset: number; texts: string[] }[] = [];
      for (const { name } of this.#topics) {
        const readOffset = await this.#clock.settle(walrus.topicReadOffset(name));
        const texts: string[] = [];
        while (readOffset + texts.length < walrus.topicEntryCount(name)) {
          const entries = await this.#clock.settle(
            walrus.readFrom(name, readOffset + texts.length),
          );
          texts.push(...entries.map((entry) => entry.text()));
        }
        content.push({ readOffset, texts });
      }
      drive.crash();
      return content;
    };
    this.#walrus = null;
    this.#crash();
    drive.clearFaults();
    drive.capacityBytes = Infinity;
    const overCrashed = await restore();
    for (const name of drive.names()) drive.loseFile(name);
    assert.deepEqual(overCrashed, await restore(), "a restore has the content of its backup");
  }

  #operate(walrus: Walrus, topic: Model): void {
    const random = this.#random;
    const choice = random.below(200);
    if (choice < 150) this.#append(walrus, topic);
    else if (choice < 170) {
      const offset = Math.min(topic.endOffset, topic.askedOffset + random.below(20));
      topic.askedOffset = offset;
      this.#on(walrus.commit(topic.name, offset), () => {
        topic.readOffset = Math.max(topic.readOffset, offset);
      });
    } else if (choice < 188 && topic.askedOffset < topic.endOffset) {
      const offset = topic.endOffset - 1 - random.below(topic.endOffset - topic.askedOffset);
      this.#on(walrus.readFrom(topic.name, offset, { maxBytes: random.below(3000) }), (entries) => {
        assert(entries.length > 0, `an acknowledged entry is not readable at ${offset}`);
        for (const each of entries) {
          assert.equal(each.text(), topic.texts[each.offset] ?? each.text());
        }
      });
    } else if (choice < 194) {
      const before = this.#topics.map(({ endOffset, readOffset }) => ({ endOffset, readOffset }));
      this.#on(walrus.sync(), () => this.#topics.forEach((each, at) => each.synced = before[at]!));
    } else if (choice < 197) {
      const file = random.pick([...INTAKE_NAMES, "data-00000001"]);
      this.#drive.fail({ op: "write", code: "NoSpace", file, times: random.pick([1, 1, 30]) });
    } else if (choice < 199) {
      this.#drive.capacityBytes = random.pick([this.#drive.usedBytes, Infinity, Infinity]);
    } else if (random.chance(0.3)) {
      this.#drive.fail({ op: random.pick(["sync", "write", "allocate", "remove"]), code: "Io" });
      this.#hasFailedSync = true;
    }
  }

  #append(walrus: Walrus, topic: Model): void {
    const call = this.#calls++;
    const count = this.#random.pick([1, 1, 1, 2, 5]);
    const lengthBytes = this.#random.chance(0.03) ? 3000 : this.#random.pick([0, 100, 400]);
    const texts = Array.from(
      { length: count },
      (_, at) => `${call} ${at}/${count}`.padEnd(lengthBytes),
    );
    this.#on(walrus.batchAppendForTopic(topic.name, texts), (offset) => {
      assert.equal(offset, topic.endOffset, "the offsets have no gap, and resolve in order");
      for (const text of texts) topic.texts[topic.endOffset++] = text;
    });
  }

  /** Calls `onResult` if the call succeeds in the same process. */
  #on<T>(call: Promise<T>, onResult: (result: T) => void): void {
    const walrus = this.#walrus;
    call.then((result) => walrus === this.#walrus && onResult(result), (error) => {
      const isExpected = /DiskFull|StoreFailed|DiskError|LogClosed|OutOfRange/.test(error.name);
      if (walrus === this.#walrus && !isExpected) throw error;
    }).catch((error) => this.#failure ??= error);
  }

  async #restart(): Promise<void> {
    const random = this.#random;
    if (random.chance(0.3)) {
      this.#on(this.#walrus!.close(), () => {});
      await this.#clock.runFor(random.below(40));
    }
    this.#walrus = null;
    let mayLackUnsynced = this.#crash() || this.#hasFailedSync;
    this.#hasFailedSync = false;
    this.#drive.clearFaults();
    this.#drive.capacityBytes = Infinity;
    // The recovery may crash too.
    while (random.chance(0.3)) {
      this.#start().catch(() => {});
      await this.#clock.runFor(random.below(60));
      mayLackUnsynced = this.#crash() || mayLackUnsynced;
    }
    this.#backups.push(this.#drive.copyFiles());
    const world = { disk: this.#drive.mount(), clock: this.#clock, crc: crc32cByTables };
    const report = await this.#clock.settle(verifyStore({ ...world, bootId: `${this.#boots}` }));
    this.#drive.kill();
    if (random.chance(0.3)) this.#drive.capacityBytes = this.#drive.usedBytes;
    await this.#open();
    for (const topic of this.#topics) {
      await this.#check(topic, mayLackUnsynced ? topic.synced : topic);
      const verified = report?.logs.find(({ name }) => name === logNameOf(topic.name));
      if (!mayLackUnsynced) assert.equal(verified?.endOffset ?? 0, topic.endOffset, "verify");
    }
  }

  /** Returns whether it was a power loss. */
  #crash(): boolean {
    const isPowerLoss = this.#random.chance(0.4);
    if (isPowerLoss) this.#drive.crash();
    else this.#drive.kill();
    this.#boots += Number(isPowerLoss);
    return isPowerLoss;
  }

  async #check(topic: Model, least: Model["synced"]): Promise<void> {
    const walrus = this.#walrus!;
    const endOffset = walrus.topicEntryCount(topic.name);
    const readOffset = await this.#clock.settle(walrus.topicReadOffset(topic.name));
    assert(endOffset >= least.endOffset, `${topic.name} lost offset ${endOffset}`);
    assert(readOffset >= least.readOffset, `${topic.name} lost its read position`);
    assert(readOffset <= Math.min(endOffset, topic.askedOffset), `${topic.name} skips entries`);
    let last = { call: -1, index: 0, count: 1 };
    for (let offset = readOffset; offset < endOffset;) {
      const read = walrus.readFrom(topic.name, offset).catch(({ message }) =>
        assert.fail(`${topic.name} counts an entry that it can't read: ${message}`)
      );
      for (const entry of await this.#clock.settle(read)) {
        assert.equal(entry.text(), topic.texts[offset] ??= entry.text(), `offset ${offset}`);
        const [call, index, count] = entry.text().split(/[ /]/).map(Number) as number[];
        const isNext = index === 0 ? call! > last.call && last.index === last.count - 1 : true;
        assert(isNext, `${topic.name} has appends out of order at ${offset}`);
        const isOld = call! < topic.life.firstCall;
        assert.equal(isOld, offset < topic.life.endOffset, `a lost entry is back at ${offset}`);
        last = { call: call!, index: index!, count: count! };
        offset++;
      }
    }
    assert.equal(last.index, last.count - 1, "a batch is atomic");
    topic.texts.length = endOffset;
    const life = { firstCall: this.#calls, endOffset };
    Object.assign(topic, { endOffset, readOffset, askedOffset: readOffset, life });
  }

  #start(): Promise<Walrus> {
    const fsync = this.#random.pick<FsyncPolicy>(["none", "none", "none", { ms: 20 }, "each"]);
    // Each process needs its own numbers, because recovery relies on unique journal epochs.
    const [clock, random] = [this.#clock, this.#random.fork(`process ${++this.#starts}`)];
    const world = { disk: this.#drive.mount(), clock, random, logger: silentLogger };
    const options = { bootId: `${this.#boots}`, intakeLimits: LIMITS, trimEveryBytes: 5000 };
    return Walrus.openIn(world, { ...options, fsync });
  }

  async #open(): Promise<void> {
    this.#walrus = await this.#clock.settle(this.#start());
  }
}

/** Runs one seed. @throws {Error} if the log breaks a rule. */
export async function simulateIntake(seed: number): Promise<void> {
  await new IntakeSimulation(seed).run().catch((cause) => {
    const replay = `deno run -A tests/sim/storage/intake_simulation.ts ${seed} 1`;
    throw new Error(`${cause.message}\nReplay: ${replay}`, { cause });
  });
}

if (import.meta.main) {
  const [from = 1, count = 100] = Deno.args.map(Number);
  let failures = 0;
  for (let seed = from; seed < from + count; seed++) {
    await simulateIntake(seed).catch((error) =>
      print(`${++failures}. ${error.cause.stack}\n${seed}`)
    );
  }
  Deno.exit(Number(failures > 0));
}
