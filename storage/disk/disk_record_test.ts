/**
 * Compares the operations requested from a disk with the system calls that it makes.
 * `tests/sim/storage/recorded_commits.ts` runs the commits with a shim that records all calls.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { buildShim } from "../../ffi/mod.ts";
import { recordedEnvironment } from "../../tests/helpers/ffi/mod.ts";
import { inFolder, skippable } from "../../tests/helpers/world/mod.ts";
import { openDisk } from "./mod.ts";

const PROGRAM = fileURLToPath(
  new URL("../../tests/sim/storage/recorded_commits.ts", import.meta.url),
);
const shim = await buildShim({ isRecording: true });
const whyNoShim = shim.ok ? null : shim.reason;
/** Splits every write into many steps, to simulate short writes. */
const inSteps = await buildShim({
  isRecording: true,
  defines: [
    "MAX_TRANSFER_BYTES=4096u",
    "SPLIT_BYTES_MIN=4096u",
    "SLOT_BYTES=8192u",
    "DIRECT_CHUNK_BYTES=8192u",
  ],
});
const whyNoUring = await inFolder(async (directory) => {
  const disk = await openDisk({ directory });
  await disk.close();
  return disk.backend === "io_uring" ? null : disk.reason;
});

const ALL_WAYS = ["call", "call, direct", "linked", "linked, direct", "ring, direct"];
const PLAIN_WAYS = ["call", "call, direct", "ring, direct"];

const CASES = [
  { backend: "io_uring", whyNot: whyNoUring, env: {}, ways: ALL_WAYS },
  {
    backend: "io_uring",
    name: "io_uring in steps",
    built: inSteps,
    whyNot: whyNoUring,
    env: {},
    ways: ALL_WAYS,
  },
  {
    backend: "io_uring",
    name: "io_uring without direct writes",
    whyNot: whyNoUring,
    env: { WALRUS_NO_DIRECT: "1" },
    ways: ["call", "linked"],
  },
  { backend: "file", whyNot: whyNoShim, env: {}, ways: PLAIN_WAYS },
  {
    backend: "file",
    name: "file in steps",
    built: inSteps,
    whyNot: whyNoShim,
    env: {},
    ways: PLAIN_WAYS,
  },
  {
    backend: "file",
    name: "no shim",
    whyNot: whyNoShim,
    env: { WALRUS_SHIM: "/missing" },
    ways: ["call"],
  },
];

for (const { backend, name = backend, built = shim, whyNot, env, ways } of CASES) {
  Deno.test({
    ...skippable(`Disk (${name}) tells the kernel what it is asked for`, whyNot),
    fn: () =>
      inFolder(async (folder) => {
        assert(built.ok);
        const record = `${folder}/record`;
        await Deno.mkdir(`${folder}/data`);
        const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
          args: ["run", "-A", "--no-check", PROGRAM, `${folder}/data`, backend, record],
          env: { ...recordedEnvironment({ shim: built.path, record }), ...env, NO_COLOR: "1" },
        }).output();
        assert(success, new TextDecoder().decode(stderr));
        assert.deepEqual(JSON.parse(new TextDecoder().decode(stdout)), ways);
      }),
  });
}
