/**
 * The child process that `disk_faults_test.ts` runs under strace. It commits to the files f0, f1 …
 * of a directory in order, and prints the outcomes. Arguments: directory, backend, writes per
 * commit, offset of the first write.
 *
 * @module
 */

import { DIRECT_BLOCK_BYTES, DiskError } from "../../../world/mod.ts";
import { openDisk } from "../../../storage/disk/mod.ts";

const [directory, backend, writesPerCommit, start = "0"] = Deno.args;
const disk = await openDisk({
  directory: directory!,
  disableUring: backend === "file",
  ...(backend === "no shim" && { shimPath: "/nowhere" }),
});
async function commitAll(): Promise<string[]> {
  const outcomes: string[] = [];
  for (let i = 0; i < 4; i++) {
    const file = await disk.open(`f${i}`, { create: true });
    const buffer = disk.newBuffer(DIRECT_BLOCK_BYTES).fill(i + 1);
    const writes = Array.from({ length: Number(writesPerCommit) }, (_, at) => ({
      file,
      fileOffset: Number(start) + at * DIRECT_BLOCK_BYTES,
      buffer,
      bufferOffset: 0,
      length: DIRECT_BLOCK_BYTES,
      throughCache: writesPerCommit === "1",
    }));
    // Inline commits make no system call that strace could fail. An extra empty write forces a
    // regular commit.
    if (writes.length === 1) writes.push({ ...writes[0]!, length: 0 });
    try {
      await disk.commit(writes, [file]);
      outcomes.push("done");
    } catch (error) {
      outcomes.push(
        error instanceof DiskError ? `${error.op} ${error.code} ${error.file}` : `${error}`,
      );
    }
  }
  return outcomes;
}

const outcomes = await commitAll();
await disk.close();
await Deno.stdout.write(
  new TextEncoder().encode(
    JSON.stringify({ backend: disk.backend, reason: disk.reason, outcomes }),
  ),
);
