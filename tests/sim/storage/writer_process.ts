/**
 * Runs real processes that append to a store until they are killed, and checks the store
 * afterwards.
 *
 * @module
 */

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { RealClock, RealRandom } from "../../../world/real/mod.ts";
import { openDisk } from "../../../storage/disk/mod.ts";
import { openLogStore, RecordReader } from "../../../storage/mod.ts";

const WRITER = fileURLToPath(new URL("./kill_writer.ts", import.meta.url));

/** The acknowledged end of each log. */
export type AcknowledgedEnds = Map<string, number>;

/** A process that runs `kill_writer.ts`. */
export class WriterProcess {
  /** Resolves when the first append is acknowledged, the store fails, or the process exits. */
  readonly begun: Promise<void>;
  /** Resolves when the store fails, or the process exits. */
  readonly failed: Promise<void>;
  readonly #child: Deno.ChildProcess;
  readonly #output: Promise<void>;

  /** Starts the process. Its acknowledged appends are recorded in `ends`. */
  constructor(
    { directory, backend, ends }: { directory: string; backend: string; ends: AcknowledgedEnds },
  ) {
    this.#child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", "-q", WRITER, directory, backend],
      stdout: "piped",
      stderr: "inherit",
    }).spawn();
    const [begun, failed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    this.begun = begun.promise;
    this.failed = failed.promise;
    const read = async () => {
      let rest = "";
      for await (const text of this.#child.stdout.pipeThrough(new TextDecoderStream())) {
        // The kill may truncate the last line.
        const lines = (rest + text).split("\n");
        rest = lines.pop()!;
        for (const line of lines) {
          const [topic, end] = line.split(" ");
          if (end === undefined) failed.resolve();
          else ends.set(`t${topic}`, Number(end));
        }
        if (lines.length > 0) begun.resolve();
      }
      begun.resolve();
      failed.resolve();
    };
    this.#output = read();
  }

  /**
   * Suspends the process, so that it can report only the acknowledgements that it has already
   * received.
   */
  async freeze(): Promise<void> {
    this.#child.kill("SIGSTOP");
    const stateOf = async () => {
      const stat = await Deno.readTextFile(`/proc/${this.#child.pid}/stat`);
      return stat.slice(stat.lastIndexOf(")") + 2)[0];
    };
    // The process is stopped, dead, or in a system call that returns only after it resumes.
    while (!["T", "Z", "D"].includes((await stateOf())!)) await delay(1);
  }

  /** Kills the process. Resolves when all its acknowledgements are recorded. */
  async kill(): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch (error) {
      if (!(error instanceof TypeError)) throw error; // already exited
    }
    await this.#output;
    await this.#child.status;
  }
}

/**
 * Opens the store and reads all records. Returns their number. Throws if an acknowledged record is
 * missing.
 */
export async function mustHaveAll(
  ends: AcknowledgedEnds,
  { directory, backend }: { directory: string; backend: string },
): Promise<number> {
  const disk = await openDisk({ directory, disableUring: backend === "file" });
  try {
    const world = { disk, clock: new RealClock(), random: new RealRandom(), crc: disk.crc32c };
    const store = await openLogStore(world);
    let records = 0;
    for (const [name, end] of ends) {
      const log = store.get(name);
      assert(log !== undefined, `${name} is gone, and had ${end} records`);
      assert(log.endPosition >= end, `${name} ends at ${log.endPosition}, not ${end}`);
      assert.deepEqual(log.damage, []);
      for (let position = log.startPosition; position < log.endPosition;) {
        const result = await log.read(position, { maxBytes: 1 << 20 });
        const reader = new RecordReader(result.bytes);
        for (; reader.next(); position++) {
          const text = new TextDecoder().decode(reader.payload());
          const start = `${name.slice(1)} ${position} `;
          assert(text.startsWith(start), `${name} at ${position}: ${text}`);
          records++;
        }
      }
    }
    await store.close();
    return records;
  } finally {
    await disk.close();
  }
}
