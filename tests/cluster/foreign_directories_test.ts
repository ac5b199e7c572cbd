/** No program changes a data directory that another one has made. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { ForeignDirectoryError, Walrus } from "../../mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { startCommand } from "./command.ts";
import { until } from "./mod.ts";

const STOPS = ["SIGTERM", "SIGKILL"] as const;
type Stop = typeof STOPS[number];

function serve(dataDir: string, flags = "") {
  const [client, raft] = findFreePorts(2);
  const words = `serve --data-dir ${dataDir} --client-port ${client} --raft-port ${raft} ${flags}`;
  return { address: `127.0.0.1:${client}`, run: startCommand(words.trim(), {}) };
}

async function makeNode(
  dataDir: string,
  stop: Stop,
  commands = ["topics create orders", "put orders first"],
): Promise<void> {
  const { address, run } = serve(dataDir);
  try {
    await until("the node is ready", () => run.text.includes("Ready in"));
    for (const words of commands) {
      const cli = startCommand(`cli --addr ${address} ${words}`, {});
      assert.equal(await cli.code, 0, cli.text);
    }
  } finally {
    run.child.kill(stop);
    await run.code;
  }
}

async function makeWaitingNode(dataDir: string, stop: Stop): Promise<void> {
  const { run } = serve(dataDir, `--node-id 2 --join 127.0.0.1:${findFreePorts(1)[0]}`);
  try {
    await until("the node waits for its cluster", () => /join/i.test(run.text));
  } finally {
    run.child.kill(stop);
    await run.code;
  }
}

async function makeLibrary(dataDir: string, stop: Stop): Promise<void> {
  const program = `import { Walrus } from "${import.meta.resolve("../../mod.ts")}";
    const log = await Walrus.open({ dataDir: Deno.args[0] });
    await log.appendForTopic("orders", "first");
    ${stop === "SIGTERM" ? "await log.close()" : 'Deno.kill(Deno.pid, "SIGKILL")'}`;
  const args = ["eval", program, dataDir];
  const { stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert.equal(new TextDecoder().decode(stderr), "");
}

/** Each program opens a directory, and returns its error message. */
const PROGRAMS = {
  library: (dataDir: string) =>
    Walrus.open({ dataDir }).then((log) => log.close().then(() => "opened"), (error) => {
      assert.ok(error instanceof ForeignDirectoryError, error);
      return error.message;
    }),
  serve: (dataDir: string) => errorOf(serve(dataDir).run),
  "restore --from-dir": (dataDir: string) =>
    errorOf(startCommand(`restore --from-dir ${dataDir} --yes`, {})),
  "restore --bucket": (dataDir: string) =>
    errorOf(startCommand(`restore --bucket file://${dataDir}-bucket --data-dir ${dataDir}`, {})),
};

async function errorOf(run: ReturnType<typeof startCommand>): Promise<string> {
  run.child.stderr.on("data", () => run.text.includes("Ready in") && run.child.kill());
  assert.notEqual(await run.code, 0, run.text);
  return run.text;
}

interface Directory {
  readonly make: (dataDir: string, stop: Stop) => Promise<void>;
  readonly refusedBy: readonly (keyof typeof PROGRAMS)[];
  readonly error: RegExp;
}

const OF_A_NODE = { refusedBy: ["library"], error: /of a Walrus node.*walrus dump/ } as const;
const OF_THE_LIBRARY = {
  refusedBy: ["serve", "restore --from-dir", "restore --bucket"],
  error: /log of the embedded library.*Walrus\.open/,
} as const;

const DIRECTORIES: Readonly<Record<string, Directory>> = {
  "a node": { ...OF_A_NODE, make: makeNode },
  "a node that has never joined": { ...OF_A_NODE, make: makeWaitingNode },
  "a node that has lost its identity": {
    ...OF_A_NODE,
    async make(dataDir, stop) {
      await makeNode(dataDir, stop);
      for (const name of ["node.json", "node.copy", "LOCK"]) rmSync(`${dataDir}/${name}`);
    },
  },
  "the library": { ...OF_THE_LIBRARY, make: makeLibrary },
  // The library of 0.6.1 accepted the directory of a node that had not joined.
  "the library, beside a node's identity": {
    ...OF_THE_LIBRARY,
    async make(dataDir, stop) {
      await makeLibrary(dataDir, stop);
      await makeWaitingNode(`${dataDir}-node`, stop);
      cpSync(`${dataDir}-node/node.json`, `${dataDir}/node.json`);
    },
  },
};

/** Returns a hash of each file, by name. */
function contentsOf(directory: string): Map<string, string> {
  return new Map(
    readdirSync(directory, { withFileTypes: true }).map((entry) => {
      const bytes = entry.isFile() ? readFileSync(`${directory}/${entry.name}`) : "";
      return [entry.name, createHash("sha1").update(bytes).digest("hex")];
    }),
  );
}

async function assertRefused(dataDir: string, { error, refusedBy }: Omit<Directory, "make">) {
  const before = contentsOf(dataDir);
  for (const program of refusedBy) {
    assert.match(await PROGRAMS[program](dataDir), error, program);
    assert.deepEqual(contentsOf(dataDir), before, program);
  }
}

for (const [owner, directory] of Object.entries(DIRECTORIES)) {
  for (const stop of STOPS) {
    Deno.test(`Other programs refuse the directory of ${owner}, after ${stop}`, () =>
      inFolder(async (folder) => {
        await directory.make(`${folder}/data`, stop);
        await assertRefused(`${folder}/data`, directory);
        if (directory.refusedBy.includes("library")) return;
        await using log = await Walrus.open({ dataDir: `${folder}/data` });
        assert.equal(
          new TextDecoder().decode((await log.readNext("orders", { checkpoint: true }))!),
          "first",
        );
      }));
  }
}

function writeFiles(directory: string, files: Record<string, string | Uint8Array>): string {
  mkdirSync(directory);
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(`${directory}/${name}`, content);
  }
  return directory;
}

Deno.test("The library doesn't create a log over another program's file", () =>
  inFolder(async (folder) => {
    const names = ["reserve", "commit-a", "cold-00000001-a", "checkpoint-b", "checkpoint-a.tmp"];
    for (const name of names) {
      const dataDir = writeFiles(`${folder}/${name}`, { [name]: "mine" });
      await assertRefused(dataDir, { refusedBy: ["library"], error: RegExp(`the file ${name}`) });
    }
  }));

Deno.test("The library opens a directory with unrelated files, or after a crash in its first start", () =>
  inFolder(async (folder) => {
    await makeLibrary(`${folder}/whole`, "SIGTERM");
    const checkpoint = readFileSync(`${folder}/whole/checkpoint-a`);
    const directories = [
      { "notes.txt": "mine", "node.json": "{}" },
      { LOCK: "", "checkpoint-a.tmp": "" },
      { LOCK: "", "checkpoint-a.tmp": new Uint8Array(100) },
      { LOCK: "", "checkpoint-a.tmp": checkpoint.subarray(0, 20) },
    ];
    for (const [index, files] of directories.entries()) {
      const dataDir = writeFiles(`${folder}/${index}`, files as Record<string, string>);
      assert.equal(await PROGRAMS.library(dataDir), "opened");
      assert.equal(await PROGRAMS.library(dataDir), "opened", "the second time");
    }
  }));

Deno.test("A node doesn't take another program's LOCK for its own", () =>
  inFolder(async (folder) => {
    const files = { LOCK: "", CURRENT: "mine", "owner.token": "mine", "node.json": "{}" };
    const dataDir = writeFiles(`${folder}/data`, files);
    await assertRefused(dataDir, { refusedBy: ["serve"], error: /unrelated files/ });
  }));

Deno.test("The library's advice for a missing file names no step for nodes", () =>
  inFolder(async (folder) => {
    await makeLibrary(folder, "SIGTERM");
    rmSync(`${folder}/data-00000001`);
    const error = await Walrus.open({ dataDir: folder }).catch((reason) => reason);
    assert.match(error.message, /data-00000001 is missing.*walrus dump/);
    assert.doesNotMatch(Deno.inspect(error), /--from-dir|--join|quorum/);
  }));

Deno.test("A restore refuses the library's directory if its topics are lost", () =>
  inFolder(async (folder) => {
    await makeLibrary(folder, "SIGKILL");
    rmSync(`${folder}/data-00000001`);
    await assertRefused(folder, {
      refusedBy: ["restore --from-dir"],
      error: /Nothing was changed/,
    });
  }));

Deno.test("A restore accepts a node's directory that has neither its identity nor topics", () =>
  inFolder(async (folder) => {
    await makeNode(folder, "SIGTERM", []);
    for (const name of ["node.json", "node.copy"]) rmSync(`${folder}/${name}`);
    const restore = startCommand(`restore --from-dir ${folder} --yes`, {});
    assert.equal(await restore.code, 0, restore.text);
  }));
