/**
 * Fails each system call of each real disk operation, and compares the disk's state with the file
 * system.
 */
import assert from "node:assert/strict";
import fs from "node:fs";
import { type Disk, DiskError, type DiskFile } from "../../world/mod.ts";
import { DirectoryLock } from "./directory_lock.ts";
import { FileDisk } from "./file_disk.ts";

const TAIL = new Uint8Array(4096).fill(7);
const SMALL_BYTES = 8192;
/** This size needs two zero-filling writes if `fallocate` is unavailable. */
const LARGE_BYTES = 1_500_000;

type Call = (...args: unknown[]) => unknown;

const CALLS = {
  callback: ["open", "close", "ftruncate", "fsync", "fdatasync"],
  sync: ["closeSync", "fstatSync", "ftruncateSync", "writeSync"],
  promise: ["lstat", "realpath", "rename", "rm", "stat"],
} as const;

/** Intercepts `node:fs` calls and tracks open descriptors until it is disposed. */
class FaultyCalls {
  readonly descriptors = new Set<number>();
  /** Names of the calls that failed. */
  readonly failed: string[] = [];
  readonly doubleCloses: number[] = [];
  readonly #restores: (() => void)[] = [];
  #plan = { after: Infinity, times: 0, code: "" };

  constructor() {
    for (const name of CALLS.callback) this.#replace(fs, name, "callback");
    for (const name of CALLS.sync) this.#replace(fs, name, "sync");
    for (const name of CALLS.promise) this.#replace(fs.promises, name, "promise");
  }

  /** Lets `after` calls succeed, and the next `times` calls fail with `code`. */
  fail(plan: { after: number; times: number; code: string }): void {
    this.#plan = { ...plan };
  }

  heal(): void {
    this.#plan.times = 0;
  }

  [Symbol.dispose](): void {
    for (const restore of this.#restores) restore();
  }

  #replace(owner: object, name: string, style: keyof typeof CALLS): void {
    const calls = owner as Record<string, Call>;
    const real = calls[name]!;
    this.#restores.push(() => calls[name] = real);
    calls[name] = (...args) => {
      const isClose = name.startsWith("close");
      if (isClose && !this.descriptors.delete(args[0] as number)) {
        this.doubleCloses.push(args[0] as number);
      }
      const error = this.#nextError(name);
      if (error === null) return name === "open" ? this.#open(real, args) : real(...args);
      // Linux releases a descriptor even if close() fails.
      if (isClose) closeDescriptor(args[0] as number);
      if (style === "promise") return Promise.reject(error);
      if (style === "sync") throw error;
      queueMicrotask(() => (args.at(-1) as Call)(error));
    };
  }

  #open(real: Call, args: unknown[]): void {
    real(...args.slice(0, -1), (error: Error | null, fd: number) => {
      if (!error) this.descriptors.add(fd);
      (args.at(-1) as Call)(error, fd);
    });
  }

  #nextError(name: string): Error | null {
    const plan = this.#plan;
    if (plan.after-- > 0 || plan.times-- <= 0) return null;
    this.failed.push(name);
    return Object.assign(new Error(`${name} fails`), { code: plan.code });
  }
}

const closeDescriptor = fs.closeSync;

/** An operation on a prepared disk. */
interface Operation {
  run(): Promise<unknown>;
  /** Checks the state after a failure. */
  mustAgree?(): void;
  /** Checks the state after a success. */
  mustBeDone(): void;
}

/**
 * Fails each call alone, and together with the next one, which is often the rollback. Then retries.
 */
function testEachCall(
  what: string,
  prepare: (disk: Disk, directory: string) => Promise<Operation>,
): void {
  Deno.test(`DirectoryDisk.${what}, whichever system call fails`, async () => {
    for (const [code, times] of [["ENOSPC", 1], ["EIO", 1], ["ENOSPC", 2]] as const) {
      let after = 0;
      while (await failOnce(prepare, { after, times, code })) after++;
      assert.ok(after > 0, "no call has failed");
    }
  });
}

/** Returns false if the operation makes fewer calls than `plan.after`. */
async function failOnce(
  prepare: (disk: Disk, directory: string) => Promise<Operation>,
  plan: Parameters<FaultyCalls["fail"]>[0],
): Promise<boolean> {
  const directory = await Deno.makeTempDir({ prefix: "walrus_calls_" });
  using calls = new FaultyCalls();
  const lock = (await DirectoryLock.acquire(directory, { isReadOnly: false }))!;
  const disk = new FileDisk({ directory, isReadOnly: false, lock, reason: "a test", shim: null });
  try {
    const operation = await prepare(disk, directory);
    calls.fail(plan);
    const error = await operation.run().then(() => null, (error: unknown) => error);
    calls.heal();
    if (error !== null) {
      assert.ok(error instanceof DiskError, String(error));
      operation.mustAgree?.();
      // A failed sync is fatal. After any other failure, a retry succeeds.
      if (error.op === "sync") await assert.rejects(disk.writeSmall("next", TAIL), error);
      else await operation.run();
    }
    if ((error as DiskError | null)?.op !== "sync") operation.mustBeDone();
    await disk.close();
    assert.deepEqual([[...calls.descriptors], calls.doubleCloses], [[], []], "descriptors");
  } catch (cause) {
    throw new Error(`after ${plan.code} in ${calls.failed}, call ${plan.after + 1}`, { cause });
  } finally {
    await disk.close();
    await Deno.remove(directory, { recursive: true });
  }
  return calls.failed.length > 0;
}

function namesIn(directory: string): string[] {
  return fs.readdirSync(directory).filter((name) => name !== "LOCK").sort();
}

/**
 * Resizes a file from `from` to `to` bytes. A retry requests `retry` bytes, as a store does on a
 * full disk.
 */
function resizing({ from, retry, to }: { from: number; to: number; retry: number }) {
  return async (disk: Disk, directory: string): Promise<Operation> => {
    const file = await disk.open("data", { create: true });
    const path = `${directory}/data`;
    if (from > 0) await disk.allocate(file, from, TAIL);
    let wanted: number | null = null;
    return {
      run: () => {
        wanted = wanted === null ? to : retry;
        return disk.allocate(file, wanted, TAIL);
      },
      mustAgree: () => assert.equal(file.sizeBytes, Deno.statSync(path).size),
      mustBeDone() {
        const bytes = Deno.readFileSync(path);
        assert.deepEqual([file.sizeBytes, bytes.length], [wanted, wanted]);
        assert.ok(bytes.subarray(-TAIL.length).every((byte) => byte === TAIL[0]), "the tail");
      },
    };
  };
}

testEachCall(
  "allocate() tracks the length of a new file",
  resizing({ from: 0, to: LARGE_BYTES, retry: SMALL_BYTES }),
);
testEachCall(
  "allocate() tracks the length of a file that grows",
  resizing({ from: SMALL_BYTES, to: LARGE_BYTES, retry: 2 * SMALL_BYTES }),
);
testEachCall(
  "allocate() tracks the length of a file that shrinks",
  resizing({ from: LARGE_BYTES, to: SMALL_BYTES, retry: 2 * SMALL_BYTES }),
);

testEachCall("open() leaks no descriptor", (disk, directory) => {
  let file: DiskFile | undefined;
  return Promise.resolve({
    // The store uses the next name if a failed attempt could not remove its file.
    async run() {
      const name = `data-${namesIn(directory).length}`;
      file = await disk.open(name, { create: true, mustBeNew: true });
    },
    mustBeDone: () => assert.equal(Deno.statSync(`${directory}/${file!.name}`).size, 0),
  });
});

testEachCall("closeFile() leaks no descriptor", async (disk) => {
  const file = await disk.open("data", { create: true });
  return { run: () => disk.closeFile(file), mustBeDone() {} };
});

testEachCall("writeSmall() leaves the old content or the new one", async (disk, directory) => {
  await disk.writeSmall("small", Uint8Array.of(1));
  const content = () => Deno.readFileSync(`${directory}/small`).join();
  return {
    run: () => disk.writeSmall("small", Uint8Array.of(2, 2)),
    mustAgree: () => assert.match(content(), /^(1|2,2)$/),
    mustBeDone: () => assert.deepEqual([content(), namesIn(directory)], ["2,2", ["small"]]),
  };
});

testEachCall("remove() deletes a small file", async (disk, directory) => {
  await disk.writeSmall("small", TAIL);
  return {
    run: () => disk.remove("small"),
    mustBeDone: () => assert.deepEqual(namesIn(directory), []),
  };
});

testEachCall("remove() deletes a link and its target", (disk, directory) => {
  Deno.writeFileSync(`${directory}/moved`, TAIL);
  Deno.symlinkSync(`${directory}/moved`, `${directory}/data`);
  return Promise.resolve({
    run: () => disk.remove("data"),
    mustBeDone: () => assert.deepEqual(namesIn(directory), []),
  });
});
