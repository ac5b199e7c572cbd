import assert from "node:assert/strict";
import { closeSync, constants, openSync } from "node:fs";
import { type DurableWriter, openShim, type Shim } from "./mod.ts";

const BLOCK_BYTES = 4096;
const LONG_US = 10_000_000;
const EBADF = 9;
const EINVAL = 22;

interface Scene {
  writer: DurableWriter;
  /** Descriptors of the test file. */
  file: { fd: number; directFd: number };
  /** A read-only descriptor. */
  readOnlyFd: number;
  /** A device that does not support sync. */
  unsyncableFd: number;
  /** A buffer of two blocks. */
  buffer: Uint8Array;
  content(): Promise<Uint8Array>;
}

/** Returns the reason if the test cannot run on this host. */
async function withWriter(check: (scene: Scene) => Promise<void> | void): Promise<string | null> {
  const opened = await openShim();
  if (!opened.ok) return opened.reason;
  const { shim } = opened;
  try {
    const writer = shim.openWriter();
    return writer === null ? whyNoWriter(shim) : await inFile(shim, writer, check);
  } finally {
    shim.close();
  }
}

function whyNoWriter(shim: Shim): string {
  const opened = shim.openRing(1);
  if (!opened.ok) return opened.reason;
  opened.ring.close();
  return "this kernel does not support io_uring well enough";
}

async function inFile(
  shim: Shim,
  writer: DurableWriter,
  check: (scene: Scene) => Promise<void> | void,
): Promise<string | null> {
  const name = await Deno.makeTempFile({ prefix: "walrus_writer_" });
  const open: number[] = [];
  try {
    open.push(openSync(name, constants.O_RDWR | constants.O_DIRECT));
    for (const [path, flags] of [[name, "r+"], [name, "r"], ["/dev/null", "r+"]] as const) {
      open.push(openSync(path, flags));
    }
    const [directFd, fd, readOnlyFd, unsyncableFd] = open as [number, number, number, number];
    const buffer = shim.newAlignedBuffer(2 * BLOCK_BYTES, BLOCK_BYTES);
    const content = () => Deno.readFile(name);
    await check({ writer, file: { fd, directFd }, readOnlyFd, unsyncableFd, buffer, content });
    return null;
  } catch (error) {
    if ((error as { code?: string }).code === "EINVAL") {
      return "temporary files allow no direct writes";
    }
    throw error;
  } finally {
    writer.close();
    for (const fd of open) closeSync(fd);
    await Deno.remove(name);
  }
}

const whyNot = await withWriter(() => {});

function testWriter(what: string, check: (scene: Scene) => Promise<void> | void): void {
  const skipped = whyNot === null ? "" : ` (skipped: ${whyNot})`;
  Deno.test({
    name: `DurableWriter ${what}${skipped}`,
    ignore: whyNot !== null,
    fn: async () => assert.equal(await withWriter(check), null),
  });
}

const block = (buffer: Uint8Array, index: number) => ({
  fileOffset: index * BLOCK_BYTES,
  buffer,
  bufferOffset: index * BLOCK_BYTES,
  length: BLOCK_BYTES,
});

testWriter("returns the result of a write that completes within the wait time", async (scene) => {
  const { writer, file, buffer, content } = scene;
  for (const index of [0, 1]) {
    buffer.fill(index + 1, index * BLOCK_BYTES);
    let result = writer.start(file, block(buffer, index), LONG_US);
    if (result === "running") result = await writer.finished(); // The disk is stalled.
    assert.equal(result, "done");
  }
  assert.deepEqual(await content(), buffer);
});

testWriter(
  "supports polling for the result, or waiting for it on another thread",
  async (scene) => {
    const { writer, file, buffer, content } = scene;
    for (let round = 0; round < 20; round++) {
      buffer.fill(round);
      let result = writer.start(file, { ...block(buffer, 0), length: buffer.length }, 0);
      if (result === "running" && round % 2 === 0) result = await writer.finished();
      while (result === "running") {
        await new Promise((resolve) => setTimeout(resolve, 1));
        result = writer.result();
      }
      assert.equal(result, "done");
      assert.deepEqual(await content(), buffer);
    }
  },
);

testWriter("reports which call failed, and does not sync after a failed write", async (scene) => {
  const { writer, file, readOnlyFd, unsyncableFd, buffer } = scene;
  const cases = [
    { files: { ...file, directFd: readOnlyFd }, expected: { op: "write", errno: EBADF } },
    { files: { directFd: readOnlyFd, fd: unsyncableFd }, expected: { op: "write", errno: EBADF } },
    { files: { ...file, fd: unsyncableFd }, expected: { op: "sync", errno: EINVAL } },
    { files: file, expected: "done" },
  ];
  for (const waitUs of [0, LONG_US]) {
    for (const { files, expected } of cases) {
      let result = writer.start(files, block(buffer, 0), waitUs);
      if (result === "running") result = await writer.finished();
      assert.deepEqual(result, expected);
    }
  }
});

testWriter("uses the page cache for writes that are not block-aligned", async (scene) => {
  const { writer, file, readOnlyFd, buffer, content } = scene;
  const whole = block(buffer, 0);
  const parts = [{ fileOffset: 8 }, { bufferOffset: 8 }, { length: 8 }];
  for (const [index, part] of parts.entries()) {
    buffer.fill(index + 1);
    const write = { ...whole, ...part };
    let result = writer.start({ ...file, directFd: readOnlyFd }, write, 0);
    if (result === "running") result = await writer.finished();
    assert.equal(result, "done");
    const written = (await content()).subarray(write.fileOffset, write.fileOffset + write.length);
    assert.deepEqual(written, buffer.subarray(0, write.length));
  }
});

testWriter("rejects an empty write and a concurrent write", async (scene) => {
  const { writer, file, buffer } = scene;
  const whole = block(buffer, 0);
  assert.equal(writer.start(file, { ...whole, length: 0 }, 0), "refused");
  assert.throws(
    () => writer.start(file, { ...whole, length: 3 * BLOCK_BYTES }, 0),
    /within its buffer/,
  );
  if (writer.start(file, whole, 0) !== "running") return;
  assert.throws(() => writer.start(file, whole, 0), /only one write may be in flight/);
  assert.throws(() => writer.close(), /idle when it is closed/);
  assert.equal(await writer.finished(), "done");
});
