/**
 * Tests the real disks with failing system calls. The simulated disk's faults are in
 * `tests/sim/world/`.
 */
import assert from "node:assert/strict";
import { statfs } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Disk, DiskError, type DiskFile } from "../../world/mod.ts";
import { FaultyVolume, skippable, WHY_NOT_LINUX } from "../../tests/helpers/world/mod.ts";
import { buildShim } from "../../ffi/build.ts";
import { openDisk } from "./mod.ts";

/**
 * Code that fills the array `open`. Deno sets up its signal handling shortly after startup, and
 * panics if it gets no descriptor then. A listener makes it do so first, as in a node.
 */
const USE_ALL_DESCRIPTORS = `Deno.addSignalListener("SIGHUP", () => {});
  try { for (;;) open.push(fs.openSync("/dev/null")); } catch {}`;

const encode = (text: string) => new TextEncoder().encode(text);

async function run(command: string, ...args: string[]): Promise<{ ok: boolean; text: string }> {
  try {
    const { success, stdout, stderr } = await new Deno.Command(command, { args }).output();
    const decoder = new TextDecoder();
    return { ok: success, text: decoder.decode(success ? stdout : stderr).trim() };
  } catch (error) {
    return { ok: false, text: String(error) };
  }
}

async function inTemporaryDirectory(check: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "walrus_faults_" });
  try {
    await check(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function whyNoUring(): Promise<string | null> {
  let reason: string | null = null;
  await inTemporaryDirectory(async (directory) => {
    const disk = await openDisk({ directory });
    await disk.close();
    if (disk.backend !== "io_uring") reason = disk.reason;
  });
  return reason;
}

const BACKENDS = [
  { backend: "io_uring", whyNot: await whyNoUring() },
  { backend: "file", whyNot: null },
  { backend: "no shim", whyNot: null },
] as const;

type Backend = (typeof BACKENDS)[number]["backend"];

function testBackends(
  what: string,
  whyNotHere: string | null,
  check: (backend: Backend) => Promise<void>,
  backends: readonly (typeof BACKENDS)[number][] = BACKENDS,
): void {
  for (const { backend, whyNot } of backends) {
    const skipped = whyNotHere ?? whyNot;
    Deno.test({
      name: `Disk (${backend}) ${what}${skipped === null ? "" : ` (skipped: ${skipped})`}`,
      ignore: skipped !== null,
      fn: () => check(backend),
    });
  }
}

async function withDisk(
  directory: string,
  backend: Backend,
  check: (disk: Disk) => Promise<void>,
): Promise<void> {
  const disk = await openDisk({
    directory,
    disableUring: backend === "file",
    ...(backend === "no shim" && { shimPath: "/nowhere" }),
  });
  assert.equal(disk.backend, backend === "no shim" ? "file" : backend);
  try {
    await check(disk);
  } finally {
    await disk.close();
  }
}

function writeOf(file: DiskFile, fileOffset: number, buffer: Uint8Array) {
  return { file, fileOffset, buffer, bufferOffset: 0, length: buffer.length };
}

function readOf(file: DiskFile, fileOffset: number, length: number) {
  return { file, fileOffset, buffer: new Uint8Array(length), bufferOffset: 0, length, got: -1 };
}

/** Compares bytes. `assert.deepEqual` takes minutes to print the difference of two large arrays. */
function assertBytes(actual: Uint8Array, expected: Uint8Array): void {
  assert.equal(actual.length, expected.length);
  const at = actual.findIndex((byte, index) => byte !== expected[index]);
  assert.equal(at, -1, `byte ${at} is ${actual[at]}, not ${expected[at]}`);
}

function isDiskError(expected: Pick<DiskError, "op" | "code" | "file">) {
  return (error: unknown) => {
    assert(error instanceof DiskError, String(error));
    const { op, code, file } = error;
    assert.deepEqual({ op, code, file }, expected, error.message);
    return true;
  };
}

/**
 * Files that always fail, without root and even with io_uring. The process's own memory returns
 * EIO, because page 0 is unmapped. /dev/full returns ENOSPC. Neither can be synced.
 */
const FAILING = [
  { name: "bad", target: "/proc/self/mem", code: "Io" },
  { name: "full", target: "/dev/full", code: "NoSpace" },
] as const;

testBackends(
  "reports which write of a commit failed, and works afterwards",
  WHY_NOT_LINUX,
  (backend) =>
    inTemporaryDirectory(async (directory) => {
      for (const { name, target } of FAILING) await Deno.symlink(target, `${directory}/${name}`);
      await withDisk(directory, backend, async (disk) => {
        const good = await disk.open("good", { create: true });
        for (const { name, code } of FAILING) {
          const failing = await disk.open(name, { create: false });
          for (let count = 1; count <= 4; count++) {
            for (let at = 0; at < count; at++) {
              const writes = Array.from(
                { length: count },
                (_, i) => writeOf(i === at ? failing : good, i * 9, encode("some data")),
              );
              // The sync would return a different error, so this also shows that it did not run.
              await assert.rejects(
                disk.commit(writes, [failing, good]),
                isDiskError({ op: "write", code, file: name }),
              );
            }
          }
          await disk.commit([writeOf(good, 0, encode(`fine ${name}`))], [good]);
          const read = readOf(good, 0, `fine ${name}`.length);
          await disk.read([read]);
          assert.deepEqual(read.buffer, encode(`fine ${name}`));
        }
      });
    }),
);

testBackends(
  "reports which sync of a commit failed",
  WHY_NOT_LINUX,
  (backend) =>
    inTemporaryDirectory(async (directory) => {
      await Deno.symlink("/dev/full", `${directory}/full`);
      await withDisk(directory, backend, async (disk) => {
        const failing = await disk.open("full", { create: false });
        const good = await Promise.all(
          ["a", "b", "c"].map((name) => disk.open(name, { create: true })),
        );
        for (let count = 1; count <= 4; count++) {
          for (let at = 0; at < count; at++) {
            const syncs = Array.from(
              { length: count },
              (_, i) => i === at ? failing : good[i % 3]!,
            );
            await assert.rejects(
              disk.commit([writeOf(good[0]!, 0, encode("x"))], syncs),
              isDiskError({ op: "sync", code: "Other", file: "full" }),
            );
          }
        }
      });
    }),
);

testBackends(
  "rejects all changes after any failed sync",
  WHY_NOT_LINUX,
  (backend) =>
    inTemporaryDirectory(async (directory) => {
      await Deno.symlink("/dev/full", `${directory}/full`);
      for (const first of ["commit", "sync", "allocate"] as const) {
        await withDisk(directory, backend, async (disk) => {
          const failing = await disk.open("full", { create: false });
          const good = await disk.open("good", { create: true });
          const changes = {
            commit: (file: DiskFile) => disk.commit([], [file]),
            sync: (file: DiskFile) => disk.sync([file]),
            write: (file: DiskFile) => disk.write([writeOf(file, 0, encode("x"))]),
            allocate: (file: DiskFile) => disk.allocate(file, file.sizeBytes),
            remove: () => disk.remove("none"),
            writeSmall: () => disk.writeSmall("small", encode(first)),
          };
          for (const change of Object.values(changes)) await change(good);
          const expected = isDiskError({ op: "sync", code: "Other", file: "full" });
          await assert.rejects(changes[first](failing), expected);
          for (const change of Object.values(changes)) {
            await assert.rejects(change(good), expected);
          }
          assert.deepEqual(await disk.readSmall("small"), encode(first));
        });
      }
    }),
);

testBackends(
  "fails only the read call with the bad block",
  WHY_NOT_LINUX,
  (backend) =>
    inTemporaryDirectory(async (directory) => {
      await Deno.symlink("/proc/self/mem", `${directory}/bad`);
      await withDisk(directory, backend, async (disk) => {
        const bad = await disk.open("bad", { create: false });
        const good = await disk.open("good", { create: true });
        const content = new Uint8Array(70_000).fill(5);
        await disk.commit([writeOf(good, 0, content)], []);
        const expected = isDiskError({ op: "read", code: "Io", file: "bad" });
        const shouldFail = (call: number) => call % 7 === 3;
        for (const at of [0, 1, 2]) {
          const calls = Array.from(
            { length: 60 },
            (_, call) =>
              [0, 1, 2].map((i) => readOf(shouldFail(call) && i === at ? bad : good, 0, 70_000)),
          );
          const results = await Promise.allSettled(calls.map((reads) => disk.read(reads)));
          for (const [call, result] of results.entries()) {
            if (shouldFail(call)) {
              assert(result.status === "rejected" && expected(result.reason));
              continue;
            }
            assert.equal(result.status, "fulfilled");
            for (const { got, buffer } of calls[call]!) {
              assert.equal(got, content.length);
              assertBytes(buffer, content);
            }
          }
        }
      });
    }),
);

const whyNoDirect = BACKENDS[0].whyNot;
Deno.test({
  name: "Disk (io_uring) does not write to a file concurrently with a direct I/O commit" +
    (whyNoDirect === null ? "" : ` (skipped: ${whyNoDirect})`),
  ignore: whyNoDirect !== null,
  fn: () =>
    inTemporaryDirectory((directory) =>
      withDisk(directory, "io_uring", async (disk) => {
        const file = await disk.open("a", { create: true });
        await disk.allocate(file, 8 << 20);
        const large = writeOf(file, 4096, disk.newBuffer(4 << 20).fill(1));
        for (const writes of [[large], [{ ...large, length: 4096 }]]) {
          const done: string[] = [];
          await Promise.all([
            disk.commit(writes, [file]).then(() => done.push("commit")),
            disk.write([writeOf(file, 0, encode("beside"))]).then(() => done.push("write")),
          ]);
          assert.deepEqual(done, ["commit", "write"]);
        }
      })
    ),
});

// Real files under strace, which injects system call failures.

const strace = await run("strace", "-qq", "-e", "trace=none", "true");
const whyNoStrace = strace.ok ? null : "strace can't be used here";
const CHILD = fileURLToPath(
  new URL("../../tests/helpers/storage/disk_faults_child.ts", import.meta.url),
);

const ALL_DONE = ["done", "done", "done", "done"];

/** Runs the child under strace. Returns its output and the traced system calls. */
async function runTraced(
  directory: string,
  options: { backend: string; writes: number; strace: string[] },
): Promise<{ backend: string; reason: string; outcomes: string[]; calls: string[] }> {
  const trace = `${directory}/trace`;
  const data = `${directory}/data`;
  await Deno.mkdir(data);
  for (let i = 0; i < 4; i++) await Deno.writeFile(`${data}/f${i}`, new Uint8Array(0));
  const { ok, text } = await run(
    "strace",
    "-f",
    "-qq",
    "-o",
    trace,
    ...options.strace,
    Deno.execPath(),
    "run",
    "-A",
    CHILD,
    data,
    options.backend,
    String(options.writes),
  );
  assert(ok, text);
  const lines = (await Deno.readTextFile(trace)).split("\n");
  const calls = lines.map((line) => /^\d+ +(\w+)\(/.exec(line)?.[1]).filter((name) => name);
  return { ...JSON.parse(text), calls };
}

testBackends(
  "reports EIO from a write, and skips the sync",
  whyNoStrace,
  (backend) =>
    Promise.all([0, 1, 2, 3].map((at) =>
      inTemporaryDirectory(async (directory) => {
        const strace = ["-P", `${directory}/data/f${at}`, "-e", "trace=pwrite64,fdatasync"];
        strace.push("-e", "inject=pwrite64:error=EIO");
        const { outcomes, calls } = await runTraced(directory, { backend, writes: 1, strace });
        const expected = ALL_DONE.with(at, `write Io f${at}`);
        assert.deepEqual(outcomes, expected);
        assert.deepEqual(calls, ["pwrite64"]);
      })
    )).then(() => {}),
);

testBackends(
  "reports EIO from fdatasync, and does not retry",
  whyNoStrace,
  (backend) =>
    Promise.all([0, 1, 2, 3].map((at) =>
      inTemporaryDirectory(async (directory) => {
        const strace = ["-P", `${directory}/data/f${at}`, "-e", "trace=pwrite64,fdatasync"];
        strace.push("-e", "inject=fdatasync:error=EIO");
        const { outcomes, calls } = await runTraced(directory, { backend, writes: 1, strace });
        const expected = ALL_DONE.map((done, i) => i < at ? done : `sync Io f${at}`);
        assert.deepEqual(outcomes, expected);
        assert.deepEqual(calls, ["pwrite64", "fdatasync"]);
      })
    )).then(() => {}),
);

const whyNoRing = whyNoStrace ?? BACKENDS[0].whyNot;
const REJECTED_CALLS = [
  ["io_uring", "io_uring_enter", "EINTR"],
  ["io_uring", "io_uring_enter", "EAGAIN"],
  ["io_uring", "io_uring_enter", "EBUSY"],
  ["file", "io_setup", "EPERM"],
  ["file", "io_submit", "EAGAIN"],
  ["file", "io_getevents", "EINTR"],
] as const;
for (const [backend, call, error] of REJECTED_CALLS) {
  Deno.test({
    name: `Disk (${backend}) completes its commits after ${error} from ${call}` +
      (whyNoRing === null ? "" : ` (skipped: ${whyNoRing})`),
    ignore: whyNoRing !== null,
    fn: () =>
      inTemporaryDirectory(async (directory) => {
        const strace = ["-e", `trace=${call}`];
        const when = call === "io_setup" ? "1+" : "1+2";
        strace.push("-e", `inject=${call}:error=${error}:when=${when}`);
        const traced = await runTraced(directory, { backend, writes: 3, strace });
        assert.deepEqual([traced.backend, ...traced.outcomes], [backend, ...ALL_DONE]);
        assert(traced.calls.length > 4, "some calls failed and were made again");
        for (let i = 0; i < 4; i++) {
          const bytes = await Deno.readFile(`${directory}/data/f${i}`);
          assertBytes(bytes, new Uint8Array(3 * 4096).fill(i + 1));
        }
      }),
  });
}

const REJECTIONS = {
  EPERM: /^io_uring is not permitted/,
  ENOSYS: /^this kernel does not support io_uring/,
};
for (const [error, reason] of Object.entries(REJECTIONS)) {
  Deno.test({
    name: `openDisk() falls back to file calls when io_uring_setup fails with ${error}` +
      (whyNoRing === null ? "" : ` (skipped: ${whyNoRing})`),
    ignore: whyNoRing !== null,
    fn: () =>
      inTemporaryDirectory(async (directory) => {
        const strace = ["-e", "trace=io_uring_setup", "-e", `inject=io_uring_setup:error=${error}`];
        const traced = await runTraced(directory, { backend: "io_uring", writes: 3, strace });
        assert.deepEqual([traced.backend, ...traced.outcomes], ["file", ...ALL_DONE]);
        assert.match(traced.reason, reason);
      }),
  });
}

const prlimit = await run("prlimit", "--version");
const whyNoPrlimit = prlimit.ok ? null : "there is no prlimit here";
const whyNoLimit = whyNoPrlimit ?? BACKENDS[0].whyNot;
/** Larger than any file that Deno itself writes when it starts. */
const LIMIT_BYTES = 200 << 20;

Deno.test({
  ...skippable("Disk.open() without descriptors keeps none open, and no new file", whyNoPrlimit),
  fn: () =>
    inTemporaryDirectory(async (directory) => {
      const program = `
        import * as fs from "node:fs";
        import { openDisk } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
        const options = { directory: ${JSON.stringify(directory)}, disableUring: true };
        const disk = await openDisk(options);
        const open = [];
        ${USE_ALL_DESCRIPTORS}
        fs.closeSync(open.pop()); // Enough for only the first one.
        const codes = [];
        for (let i = 0; i < 3; i++) {
          const opening = disk.open("a", { create: true, mustBeNew: true });
          codes.push(await opening.then(() => "opened", ({ code }) => code));
        }
        fs.closeSync(fs.openSync("/dev/null"));
        for (const fd of open) fs.closeSync(fd);
        await disk.close();
        console.log(codes.join());`;
      const { ok, text } = await run(
        "prlimit",
        "--nofile=256:256",
        Deno.execPath(),
        "eval",
        program,
      );
      assert(ok, text);
      assert.equal(text, "NoSpace,NoSpace,NoSpace");
    }),
});

Deno.test({
  ...skippable("An idle file takes the descriptors of another if none are left", whyNoPrlimit),
  fn: () =>
    inTemporaryDirectory(async (directory) => {
      const names = ["a", "b", "c", "d"];
      for (const name of names) await Deno.writeFile(`${directory}/${name}`, Uint8Array.of(1));
      const program = `
        import * as fs from "node:fs";
        import { openDisk } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
        const options = { directory: ${JSON.stringify(directory)}, disableUring: true };
        const disk = await openDisk(options), files = [];
        const onFile = (file) => files.push(file);
        await disk.openIdle(${JSON.stringify(names)}, { tailBytes: 1, onFile });
        const commit = (file) => {
          const write = { file, fileOffset: 0, buffer: Uint8Array.of(2), bufferOffset: 0, length: 1 };
          return disk.commit([write], [file]).then(() => "written", ({ code }) => code);
        };
        await commit(files[0]);
        const open = [], outcomes = [];
        ${USE_ALL_DESCRIPTORS}
        for (const file of files.slice(1)) outcomes.push(await commit(file));
        for (const fd of open) fs.closeSync(fd);
        await disk.close();
        console.log(outcomes.join());`;
      const { ok, text } = await run(
        "prlimit",
        "--nofile=256:256",
        Deno.execPath(),
        "eval",
        program,
      );
      assert(ok, text);
      assert.equal(text, "written,written,written");
    }),
});

Deno.test({
  ...skippable(
    "Disk.writeSmall() without free descriptors retains the old file, and reports no failed sync",
    whyNoPrlimit,
  ),
  fn: () =>
    inTemporaryDirectory(async (directory) => {
      const path = `${directory}/a`;
      await Deno.writeFile(path, Uint8Array.of(1));
      // The child uses all descriptors except `left`. One suffices for the file, but not also for
      // its directory.
      const program = `
        import * as fs from "node:fs";
        import { SmallFiles } from ${JSON.stringify(import.meta.resolve("./small_files.ts"))};
        const owner = { assertWritable: () => {}, recordFailure: (error) => error };
        const files = new SmallFiles(${JSON.stringify(directory)}, owner);
        // Otherwise Deno may open its signal descriptor later, and panics if none is available.
        const listener = () => {};
        Deno.addSignalListener("SIGUSR2", listener);
        Deno.removeSignalListener("SIGUSR2", listener);
        for (const left of [0, 1]) {
          const open = [];
          ${USE_ALL_DESCRIPTORS}
          for (let i = 0; i < left; i++) fs.closeSync(open.pop());
          const error = await files.write("a", Uint8Array.of(2)).catch((error) => error);
          for (const fd of open) fs.closeSync(fd);
          console.log(error?.op, error?.code, ...fs.readFileSync(${JSON.stringify(path)}));
        }`;
      const { ok, text } = await run(
        "prlimit",
        "--nofile=256:256",
        Deno.execPath(),
        "eval",
        program,
      );
      assert(ok, text);
      assert.deepEqual(text.split("\n"), ["write NoSpace 1", "write NoSpace 1"]);
    }),
});

testBackends(
  "lets the library delay or reject appends while descriptors are short, and recover",
  whyNoPrlimit,
  (backend) =>
    inTemporaryDirectory(async (dataDir) => {
      const options = JSON.stringify({ dataDir, disableUring: backend === "file" });
      const program = `
        import * as fs from "node:fs";
        import { Walrus } from ${JSON.stringify(import.meta.resolve("../../mod.ts"))};
        const options = { ...${options}, log() {} };
        let log = await Walrus.open(options);
        const acknowledged = new Map(), open = [], errors = new Set();
        const append = async (n, length = 100) => {
          const entry = new Uint8Array(length).fill(n);
          acknowledged.set(await log.appendForTopic("t", entry), entry);
        };
        for (let n = 0; n < 30; n++) await append(n, 10_000);
        await log.close();
        log = await Walrus.open(options);
        for (let n = 0; n < 100; n++) {
          ${USE_ALL_DESCRIPTORS}
          // The small appends overlap reads of the same file. The large ones need a new file.
          const reads = Array.from({ length: 30 }, (_, offset) => log.readFrom("t", offset));
          const calls = [...reads, append(n, n < 90 ? 100 : 900_000)];
          for (const { reason } of await Promise.allSettled(calls)) errors.add(reason?.name);
        }
        for (const fd of open) fs.closeSync(fd);
        await append(3, 900_000);
        await log.close();
        log = await Walrus.open(options);
        for (const [offset, entry] of acknowledged) {
          const [{ payload }] = await log.readFrom("t", offset, { maxBytes: 0 });
          if (Buffer.compare(payload, entry) !== 0) errors.add("lost");
        }
        await log.close();
        console.log([...errors].filter((name) => name && name !== "DiskFullError").join());`;
      const limit = "--nofile=256:256";
      const { ok, text } = await run("prlimit", limit, Deno.execPath(), "eval", program);
      assert(ok, text);
      assert.equal(text, "");
    }),
);

testBackends(
  "fails with NoSpace at a file size limit, and the process survives",
  whyNoLimit,
  (backend) =>
    inTemporaryDirectory(async (directory) => {
      const { ok, text } = await run(
        "prlimit",
        `--fsize=${LIMIT_BYTES}`,
        Deno.execPath(),
        "run",
        "-A",
        CHILD,
        directory,
        backend,
        "1",
        String(LIMIT_BYTES - 100),
      );
      assert(ok, text);
      assert.deepEqual(JSON.parse(text).outcomes, [0, 1, 2, 3].map((i) => `write NoSpace f${i}`));
    }),
);

// Full file systems.

async function withTmpfs(
  { sizeKiB }: { sizeKiB: number },
  check: (directory: string) => Promise<void>,
): Promise<void> {
  await inTemporaryDirectory(async (directory) => {
    await must("mount", "-t", "tmpfs", "-o", `size=${sizeKiB}k`, "tmpfs", directory);
    try {
      await check(directory);
    } finally {
      await unmount(directory);
    }
  });
}

/**
 * Waits up to two minutes for `isOver`. Another test's worker may be spawning a child, which holds
 * copies of all descriptors until its exec. Until then, the file system is busy, and deleted files
 * still use space.
 */
async function whileChildrenStart(isOver: () => Promise<boolean>): Promise<void> {
  const start = performance.now();
  while (!await isOver() && performance.now() - start < 120_000) await delay(20);
}

async function unmount(directory: string): Promise<void> {
  let last = { ok: false, text: "" };
  await whileChildrenStart(async () => {
    last = await run("umount", directory);
    return last.ok;
  });
  if (last.ok) return;
  await run("umount", "--lazy", directory); // Reports this error instead of the cleanup's.
  throw new Error(`umount ${directory}: ${last.text}`);
}

async function hasCapacity(directory: string, bytes: number): Promise<boolean> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize >= bytes;
}

async function must(command: string, ...args: string[]): Promise<void> {
  const { ok, text } = await run(command, ...args);
  if (!ok) throw new Error(`${command} ${args.join(" ")}: ${text}`);
}

const whyNoTmpfs = await withTmpfs({ sizeKiB: 4096 }, () => Promise.resolve())
  .then(() => null, () => "a tmpfs can't be mounted here");
testBackends(
  "fails with NoSpace on a full disk, retains its data, and recovers later",
  whyNoTmpfs,
  (backend) =>
    withTmpfs(
      { sizeKiB: 1024 },
      (directory) =>
        withDisk(directory, backend, async (disk) => {
          const kept = await disk.open("kept", { create: true });
          await disk.allocate(kept, 200_000);
          const bytes = disk.newBuffer(200_000).fill(1);
          await disk.commit([writeOf(kept, 0, bytes)], [kept]);

          const other = await disk.open("other", { create: true });
          const noSpace = (op: DiskError["op"], file: string) =>
            isDiskError({ op, code: "NoSpace", file });
          await assert.rejects(disk.allocate(other, 1_000_000), noSpace("allocate", "other"));
          assert.equal(other.sizeBytes, 0);
          const large = disk.newBuffer(450_000).fill(2);
          for (const writes of [[large, large], [disk.newBuffer(900_000)]]) {
            let fileOffset = 0;
            const commit = writes.map((buffer) => {
              const write = writeOf(other, fileOffset, buffer);
              fileOffset += buffer.length;
              return write;
            });
            await assert.rejects(disk.commit(commit, [other]), noSpace("write", "other"));
          }
          await assert.rejects(
            disk.writeSmall("small", new Uint8Array(900_000)),
            noSpace("write", "small"),
          );
          assert.equal(await disk.readSmall("small"), null);

          await disk.closeFile(other);
          await disk.remove("other");
          const again = await disk.open("again", { create: true });
          await whileChildrenStart(() => hasCapacity(directory, large.length));
          await disk.commit([writeOf(again, 0, large)], [again]);
          const read = readOf(kept, 0, 200_000);
          await disk.read([read]);
          assertBytes(read.buffer, bytes);
        }),
    ),
);

const whyNoVolume = await FaultyVolume.whyNot();
const shim = await buildShim();

/**
 * Without the shim, a disk zero-fills the space that it allocates, so later writes need no new
 * blocks.
 */
function testNewBlocks(what: string, check: (backend: Backend) => Promise<void>): void {
  const backends = BACKENDS.filter(({ backend }) => backend !== "no shim");
  testBackends(what, whyNoVolume ?? (shim.ok ? null : shim.reason), check, backends);
}

/** Calls `check` with a new disk on a {@link FaultyVolume} that has an unwritten 8 MiB file. */
function onVolume(
  backend: Backend,
  check: (disk: Disk, options: { file: DiskFile; volume: FaultyVolume }) => Promise<void>,
): Promise<void> {
  return FaultyVolume.with(
    { sizeMiB: 64 },
    (volume) =>
      withDisk(`${volume.path}/data`, backend, async (disk) => {
        const file = await disk.open("a", { create: true });
        await disk.allocate(file, 8 << 20);
        await check(disk, { file, volume });
      }),
  );
}

// A retry may request a shorter file, whose end would then be in the middle of this one.
testBackends(
  "restores a file's length if the sync of its last block runs out of space",
  whyNoVolume,
  (backend) =>
    onVolume(backend, async (disk, { volume }) => {
      const file = await disk.open("b", { create: true });
      await volume.refuseNewBlocks();
      // A few pages may still fit.
      const tail = new Uint8Array(1 << 20).fill(7);
      await assert.rejects(disk.allocate(file, 8 << 20, tail), { code: "NoSpace" });
      assert.equal((await Deno.stat(`${volume.path}/data/b`)).size, 0);
      await volume.acceptNewBlocks();
    }),
);

for (const [what, commitBytes] of [["", 1 << 20], [", in short commits", 1 << 17]] as const) {
  testNewBlocks(
    `fails when a device is smaller than it reported${what}`,
    (backend) =>
      onVolume(backend, async (disk, { file, volume }) => {
        const write = writeOf(file, 0, disk.newBuffer(commitBytes).fill(9));
        await disk.commit([write], [file]);
        await volume.refuseNewBlocks();
        await disk.commit([write], [file]);
        await assert.rejects(
          disk.commit([{ ...write, fileOffset: commitBytes }], [file]),
          { name: "DiskError", op: /^(write|sync)$/, code: "NoSpace", file: "a" },
        );
      }),
  );
}

testNewBlocks(
  "detects each lost write both in a commit and in a concurrent sync",
  async (backend) => {
    for (const first of ["commit", "sync"] as const) {
      await onVolume(backend, async (disk, { file, volume }) => {
        // Disable the check for an earlier failure. Otherwise the second call would always fail.
        Object.assign(disk, { assertWritable: () => {} });
        const calls = { commit: () => disk.commit([], [file]), sync: () => disk.sync([file]) };
        const second = first === "commit" ? "sync" : "commit";
        await volume.refuseNewBlocks();
        await disk.write([writeOf(file, 0, new Uint8Array(1 << 20).fill(1))]);
        const expected = isDiskError({ op: "sync", code: "NoSpace", file: "a" });
        await assert.rejects(calls[first](), expected);
        await assert.rejects(calls[second](), expected);
      });
    }
  },
);

testNewBlocks(
  "writes to the location of a lost write after the file was reloaded",
  (backend) =>
    FaultyVolume.with({ sizeMiB: 64 }, async (volume) => {
      const directory = `${volume.path}/data`;
      const lengthBytes = 1_000_000;
      const bytes = (value: number) => new Uint8Array(lengthBytes).fill(value);
      await withDisk(directory, backend, async (disk) => {
        const file = await disk.open("a", { create: true });
        await disk.allocate(file, 8 << 20);
        await volume.refuseNewBlocks();
        await disk.write([writeOf(file, 0, bytes(1))]);
        await assert.rejects(disk.commit([], [file]), { op: "sync" });
        await volume.acceptNewBlocks();
      });
      await withDisk(directory, backend, async (disk) => {
        const file = await disk.open("a", { create: false });
        await disk.reload([file]);
        const read = readOf(file, 0, lengthBytes);
        // The lost bytes are never returned. Linux 6.18 returns zeroes, and 7.3 fails the read
        // until a rewrite.
        await disk.read([read]).then(
          () => assertBytes(read.buffer, bytes(0)),
          (error) => assert.ok(isDiskError({ op: "read", code: "Io", file: "a" })(error)),
        );
        await disk.commit([writeOf(file, 0, bytes(2))], [file]);
        volume.cutPower();
      });
      await volume.restart();
      const found = await Deno.readFile(`${directory}/a`);
      assertBytes(found.subarray(0, lengthBytes), bytes(2));
    }),
);
