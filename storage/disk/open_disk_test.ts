import assert from "node:assert/strict";
import { DiskError } from "../../world/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { FileDisk } from "./file_disk.ts";
import { openDisk } from "./mod.ts";

async function inTemporaryDirectory(check: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "walrus_open_" });
  try {
    await check(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function rejection(directory: string): Promise<DiskError> {
  try {
    await (await openDisk({ directory })).close();
  } catch (error) {
    assert(error instanceof DiskError, String(error));
    return error;
  }
  throw new Error(`${directory} was not refused`);
}

Deno.test("openDisk() rejects a directory that the other backend has open", () =>
  inTemporaryDirectory(async (directory) => {
    const first = await openDisk({ directory, disableUring: true });
    const { code, message } = await rejection(directory);
    assert.equal(code, "Locked");
    assert.match(message, /or is already open in this one\. Stop or close the other instance, /);
    await first.close();
    const second = await openDisk({ directory });
    await assert.rejects(openDisk({ directory, disableUring: true }), { code: "Locked" });
    await second.close();
  }));

Deno.test("openDisk() rejects a directory in use even if its lock file was deleted", () =>
  inTemporaryDirectory(async (directory) => {
    const first = await openDisk({ directory });
    await Deno.remove(`${directory}/LOCK`);
    assert.equal((await rejection(directory)).code, "Locked");
    await first.close();
    await (await openDisk({ directory })).close();
  }));

Deno.test("openDisk() waits for a process that is about to release the directory", () =>
  inTemporaryDirectory(async (directory) => {
    using dying = await Deno.open(directory, { read: true });
    assert(await dying.tryLock(true));
    setTimeout(() => dying.unlockSync(), 30);
    await (await openDisk({ directory })).close();
  }));

Deno.test("openDisk() opens the directory of a killed process", () =>
  inTemporaryDirectory(async (directory) => {
    const program = `import { openDisk } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
      await openDisk({ directory: ${JSON.stringify(directory)} });
      console.log("locked");
      setInterval(() => {}, 1000);`;
    const child = new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--ext=ts", "-"],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const writer = child.stdin.getWriter();
    await writer.write(new TextEncoder().encode(program));
    await writer.close();
    const reader = child.stdout.getReader();
    const { value } = await reader.read();
    assert.equal(new TextDecoder().decode(value), "locked\n");
    assert.match((await rejection(directory)).message, /in use by another process/);
    child.kill("SIGKILL");
    await child.status;
    await reader.cancel();
    await (await openDisk({ directory })).close();
  }));

Deno.test("A disk stays in its directory when the program changes the working directory", () =>
  inTemporaryDirectory(async (directory) => {
    for (const name of ["here", "there"]) {
      await Deno.mkdir(`${directory}/${name}/data`, { recursive: true });
    }
    // The working directory is process-wide, so change it in a child process.
    const program = `import { openDisk } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
      const disk = await openDisk({ directory: "data" });
      Deno.chdir("../there");
      await disk.writeSmall("checkpoint-a", new Uint8Array(10));
      await disk.close();`;
    const { success } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", program],
      cwd: `${directory}/here`,
    }).output();
    assert(success);
    assert.deepEqual([...Deno.readDirSync(`${directory}/there/data`)], []);
    await Deno.stat(`${directory}/here/data/checkpoint-a`);
  }));

Deno.test("A disk does not modify the files of another disk that replaced it", () =>
  inTemporaryDirectory(async (parent) => {
    const directory = `${parent}/data`;
    const old = await openDisk({ directory });
    await Deno.remove(directory, { recursive: true });
    const disk = await openDisk({ directory });
    await disk.writeSmall("index", Uint8Array.of(1));
    // The new process may be writing the same file concurrently.
    await Deno.writeFile(`${directory}/index.tmp`, Uint8Array.of(3));
    const replaced = /was emptied or replaced/;
    await assert.rejects(old.writeSmall("index", Uint8Array.of(2)), replaced);
    await assert.rejects(old.open("index", { create: true }), replaced);
    await assert.rejects(old.remove("index"), replaced);
    assert.deepEqual(await disk.readSmall("index"), Uint8Array.of(1));
    assert.deepEqual(await Deno.readFile(`${directory}/index.tmp`), Uint8Array.of(3));
    await old.close();
    await disk.close();
  }));

Deno.test("A disk works after its lock file was deleted", () =>
  inTemporaryDirectory(async (directory) => {
    const disk = await openDisk({ directory });
    await Deno.remove(`${directory}/LOCK`);
    await disk.writeSmall("index", Uint8Array.of(1));
    await disk.closeFile(await disk.open("data", { create: true }));
    await disk.close();
  }));

Deno.test("A disk follows links to files that were moved to another disk", () =>
  inTemporaryDirectory(async (parent) => {
    const [directory, larger] = [`${parent}/data`, `${parent}/larger`];
    await Deno.mkdir(larger);
    let disk = await openDisk({ directory });
    await disk.writeSmall("moved", new Uint8Array(10));
    await disk.close();
    await Deno.rename(`${directory}/moved`, `${larger}/moved`);
    for (const name of ["moved", "lost"]) {
      await Deno.symlink(`${larger}/${name}`, `${directory}/${name}`);
    }
    await Deno.symlink(larger, `${directory}/folder`);
    await Deno.symlink("nowhere", `${directory}/nowhere`);
    disk = await openDisk({ directory });
    assert.deepEqual(await disk.list(), [{ name: "moved", sizeBytes: 10 }]);
    assert.equal((await disk.open("moved", { create: false })).sizeBytes, 10);
    // The target of the link may be on a disk that is not mounted.
    const made = disk.open("lost", { create: true, mustBeNew: true });
    await assert.rejects(made, { code: "Exists" });
    // Removing a link also deletes its target.
    for (const name of ["moved", "lost", "folder"]) await disk.remove(name);
    assert.deepEqual([...Deno.readDirSync(larger)], []);
    await disk.close();
  }));

Deno.test("openDisk() reports in one line why a path is not a valid data directory", () =>
  inTemporaryDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/file`, "");
    for (const place of [`${directory}/file`, `${directory}/file/below`, "/proc/walrus"]) {
      const error = await rejection(place);
      assert(error.message.startsWith(`Can't use ${place} as data directory: `), error.message);
      assert(!error.message.includes("\n"), error.message);
    }
  }));

Deno.test("openDisk() consistently fails, and creates no directory, if it cannot sync the parent", () =>
  inTemporaryDirectory(async (parent) => {
    const directory = `${parent}/new/data`;
    const program = `import { openDisk } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
      for (let start = 0; start < 2; start++) {
        await openDisk({ directory: ${JSON.stringify(directory)} })
          .then(() => console.log("opened"), (error) => console.log(error.message));
      }`;
    await Deno.writeTextFile(`${parent}/program.ts`, program);
    const may = ["--no-prompt", `--allow-read=${parent}/new`, `--allow-write=${parent}/new`];
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", ...may, `${parent}/program.ts`],
    }).output();
    const [first, second] = new TextDecoder().decode(stdout).split("\n");
    assert.match(first!, /^Can't use .*: Requires read access to ".*", run again with/);
    assert.equal(second, first);
  }));

Deno.test("openDisk() deletes the temporary file of an interrupted checkpoint, and no other files", () =>
  inTemporaryDirectory(async (directory) => {
    const theirs = ["cache.tmp", "checkpoint-a", "report.tmp"];
    await Deno.mkdir(`${directory}/cache.tmp`);
    for (const name of ["checkpoint-b.tmp", "report.tmp"]) {
      await Deno.writeTextFile(`${directory}/${name}`, "half");
    }
    for (const index of ["another program's", "WALRUSCP and so on"]) {
      await Deno.writeTextFile(`${directory}/checkpoint-a`, index);
      const disk = await openDisk({ directory });
      assert.deepEqual((await disk.list()).map(({ name }) => name), ["checkpoint-a"]);
      await disk.close();
      const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
      const left = index.startsWith("WALRUS") ? [] : ["checkpoint-b.tmp"];
      assert.deepEqual(names.sort(), ["LOCK", ...theirs, ...left].sort());
    }
  }));

Deno.test("Disk.writeSmall() overwrites the temporary file of an interrupted write", () =>
  inTemporaryDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/meta.tmp`, "half of something longer");
    const disk = await openDisk({ directory });
    assert.deepEqual(await disk.list(), []);
    await disk.writeSmall("meta", Uint8Array.of(1));
    assert.deepEqual(await disk.readSmall("meta"), Uint8Array.of(1));
    await disk.close();
    const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
    assert.deepEqual(names.sort(), ["LOCK", "meta"]);
  }));

Deno.test("openDisk() returns the fastest checksum, which works while the disk is open", () =>
  inTemporaryDirectory(async (directory) => {
    const bytes = new TextEncoder().encode("123456789");
    for (const options of [{}, { disableUring: true }, { shimPath: "/nowhere.so" }]) {
      const disk = await openDisk({ directory, ...options });
      const { crc32c } = disk;
      assert.equal(crc32c(bytes, 0, 9, 0), 0xe3069283);
      await disk.close();
      if (crc32c !== crc32cByTables) {
        assert.throws(() => crc32c(bytes, 0, 9, 0), /the shim must be open/);
      }
    }
  }));

Deno.test("openDisk() falls back to file calls and reports the reason", () =>
  inTemporaryDirectory(async (directory) => {
    const off = await openDisk({ directory, disableUring: true });
    assert.deepEqual([off.backend, off.reason], ["file", "io_uring is disabled"]);
    await off.close();
    const broken = await openDisk({ directory, shimPath: `${directory}/no.so` });
    assert.equal(broken.backend, "file");
    assert.match(broken.reason, /^failed to load the shim/);
    await broken.close();
  }));

/** The source of a worker that spawns processes in a loop. */
const STARTER = `for (;;) await new Deno.Command(Deno.execPath(), { args: ["-V"] }).output();`;
const REOPENINGS = 100;

Deno.test("openDisk() opens a directory that was just closed, even while other processes start", () =>
  inTemporaryDirectory(async (directory) => {
    // Until its exec, each child holds a copy of every descriptor, including the lock's.
    const script = URL.createObjectURL(new Blob([STARTER], { type: "text/javascript" }));
    const starters = [1, 2].map(() => new Worker(script, { type: "module" }));
    try {
      for (let round = 0; round < REOPENINGS; round++) {
        await (await openDisk({ directory, disableUring: round % 2 === 0 })).close();
      }
    } finally {
      for (const starter of starters) starter.terminate();
      URL.revokeObjectURL(script);
    }
  }));

Deno.test("Disk.list() works while files are created and deleted", () =>
  inTemporaryDirectory(async (directory) => {
    const disk = await openDisk({ directory });
    await disk.writeSmall("node.json", new Uint8Array(10));
    let isOver = false;
    const createAndRemove = async (name: string) => {
      while (!isOver) {
        await disk.closeFile(await disk.open(name, { create: true }));
        await disk.remove(name);
      }
    };
    const changes = ["data-a", "data-b", "data-c"].map(createAndRemove);
    for (let round = 0; round < 300; round++) {
      const names = (await disk.list()).map(({ name }) => name);
      assert(names.includes("node.json"), names.join(" "));
    }
    isOver = true;
    await Promise.all(changes);
    await disk.close();
  }));

Deno.test("openDisk() creates a directory that only its owner can access", () =>
  inTemporaryDirectory(async (outer) => {
    await (await openDisk({ directory: `${outer}/parent/data` })).close();
    await Deno.mkdir(`${outer}/usual`);
    const modeOf = async (path: string) => (await Deno.stat(path)).mode! & 0o777;
    assert.equal(await modeOf(`${outer}/parent/data`), 0o700);
    const usual = await modeOf(`${outer}/usual`); // depends on the umask
    assert.equal(await modeOf(`${outer}/parent`), usual, "others may have something there, too");
  }));

Deno.test("openDisk() commits through the runtime if native I/O is disabled", () =>
  inTemporaryDirectory(async (directory) => {
    const disk = await openDisk({ directory, disableNativeIo: true });
    await disk.close();
    assert.ok(disk instanceof FileDisk);
  }));
