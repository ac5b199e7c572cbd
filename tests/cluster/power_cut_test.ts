/**
 * Simulates power failures on a real file system under load. Half of the time the disk is also full
 * or fails writes. No acknowledged write may be lost. With `WALRUS_TEST_EFFORT=20` the test runs a
 * hundred power failures.
 */

// deno-lint-ignore-file no-console -- the numbers are a result of the test
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import {
  type AcknowledgedEnds,
  mustHaveAll,
  WriterProcess,
} from "../sim/storage/writer_process.ts";
import { FaultyVolume, skippable, testRounds } from "../helpers/world/mod.ts";

const VOLUME_MIB = 192;
/** Maximum duration of one load phase. */
const LOAD_MS_MAX = 400;
/** Maximum free space that is left when the test fills the disk. */
const LEFT_BYTES_MAX = 4 << 20;

const somewhat = (max: number) => Math.random() * max;
const isTails = () => Math.random() < 0.5;

/** A host with a log store, which the test power-cycles. */
class Machine {
  readonly #ends: AcknowledgedEnds = new Map();
  readonly #volume: FaultyVolume;
  readonly #place: { directory: string; backend: string };
  #writer!: WriterProcess;
  /** Event log for the failure message. */
  #events: string[] = [];
  readonly counts = { cuts: 0, refused: 0, full: 0, failedStores: 0, records: 0 };

  constructor(volume: FaultyVolume, backend: string) {
    this.#volume = volume;
    this.#place = { directory: `${volume.path}/data`, backend };
  }

  /** Runs a load, injects the disk fault, cuts the power, and verifies all acknowledged writes. */
  async run(fault: "none" | "refuses" | "full"): Promise<void> {
    this.#events = [fault];
    await this.#start();
    try {
      await delay(somewhat(LOAD_MS_MAX));
      if (fault === "refuses") await this.#refuse();
      if (fault === "full") await this.#fill();
      // While ext4 shuts down, an in-flight sync may succeed without writing. A real outage
      // acknowledges nothing.
      await this.#writer.freeze();
      this.#volume.cutPower();
      this.counts.cuts++;
    } finally {
      await this.#writer.kill();
    }
    await this.#volume.acceptNewBlocks();
    await this.#volume.restart();
    if (isTails()) await this.#volume.freeCapacity();
    const before = [...this.#ends].map(([name, end]) => `${name} ${end}`).join(", ");
    try {
      this.counts.records = await mustHaveAll(this.#ends, this.#place);
      await this.#volume.freeCapacity();
    } catch (error) {
      const what = this.#events.join(", ");
      throw new Error(`Power cut ${this.counts.cuts} (${what}; ${before}): ${error}`);
    }
  }

  async #start(): Promise<void> {
    this.#writer = new WriterProcess({ ...this.#place, ends: this.#ends });
    await this.#writer.begun;
  }

  async #refuse(): Promise<void> {
    this.counts.refused++;
    await this.#volume.refuseNewBlocks();
    const isFailed = await Promise.race([
      this.#writer.failed.then(() => true),
      delay(LOAD_MS_MAX, false),
    ]);
    if (!isFailed) this.#events.push("unnoticed");
    else this.counts.failedStores++;
    if (isTails()) return;
    // The disk recovers. The process runs briefly and then restarts, with all its writes still in
    // the page cache.
    await this.#volume.acceptNewBlocks();
    await delay(somewhat(LOAD_MS_MAX));
    if (!isFailed) return;
    this.#events.push("process restarted");
    await this.#writer.kill();
    await this.#start();
    await delay(somewhat(LOAD_MS_MAX));
  }

  async #fill(): Promise<void> {
    this.counts.full++;
    await this.#volume.fill({ leaveBytes: somewhat(LEFT_BYTES_MAX) });
    await delay(somewhat(LOAD_MS_MAX));
    if (isTails()) {
      this.#events.push("room again");
      await this.#volume.freeCapacity();
      await delay(somewhat(LOAD_MS_MAX));
    }
  }
}

const FAULTS = ["none", "refuses", "none", "full"] as const;
const whyNot = await FaultyVolume.whyNot();

for (const backend of ["auto", "file"]) {
  Deno.test({
    ...skippable(`A store has all acknowledged records after power cuts (${backend})`, whyNot),
    fn: () =>
      FaultyVolume.with({ sizeMiB: VOLUME_MIB }, async (volume) => {
        const machine = new Machine(volume, backend);
        for (const round of testRounds(FAULTS.length)) {
          await machine.run(FAULTS[round % FAULTS.length]!);
        }
        console.log(JSON.stringify(machine.counts));
        assert(machine.counts.records > 0);
      }),
  });
}

Deno.test({
  ...skippable("A volume's old file system is gone after a restart, in all namespaces", whyNot),
  fn: () =>
    FaultyVolume.with({ sizeMiB: 8 }, async (volume) => {
      // This process holds a copy of all mounts until its stdin closes.
      const holder = new Deno.Command("unshare", {
        args: ["--mount", "sh", "-c", "echo ready && exec cat"],
        stdin: "piped",
        stdout: "piped",
      }).spawn();
      const output = holder.stdout.getReader();
      try {
        assert.equal(new TextDecoder().decode((await output.read()).value), "ready\n");
        volume.cutPower();
        await volume.restart();
        const devices = await volume.loopDevices();
        assert.equal(devices.split("\n").length, 1, devices);
      } finally {
        await holder.stdin.close();
        await output.cancel();
        await holder.status;
      }
    }),
});
