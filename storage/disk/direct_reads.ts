/**
 * Reads data files with O_DIRECT, for a thread that reads each byte only once. Buffered reads would
 * use up to ten times the CPU, and would evict the pages that clients read.
 *
 * Direct reads observe all earlier writes, because the kernel first flushes the dirty pages in
 * their range.
 *
 * @module
 */

import * as fs from "node:fs";
import { promisify } from "node:util";
import { DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import type { ReadFile } from "../common/mod.ts";

/**
 * Maximum size of one read request. On ext4, buffered writes to the same file block until it
 * completes.
 */
const READ_BYTES = 1024 * 1024 + DIRECT_BLOCK_BYTES;

const read = promisify(fs.read);

/**
 * Creates a reader that holds no file open between reads, so that deleting a file frees its space.
 * It falls back to buffered reads if O_DIRECT is unsupported, or if `newBuffer` does not align to
 * {@link DIRECT_BLOCK_BYTES}.
 */
export function directReaderOf(
  directory: string,
  newBuffer: (lengthBytes: number) => Uint8Array,
): ReadFile {
  const spare: Uint8Array[] = [];
  let isDirect = true;
  const readFile: ReadFile = async (name, range) => {
    const flags = isDirect ? fs.constants.O_DIRECT : 0;
    const blocks = spare.pop() ?? newBuffer(READ_BYTES);
    let fd = -1;
    try {
      fd = fs.openSync(`${directory}/${name}`, fs.constants.O_RDONLY | flags);
      return await readBlocks(fd, blocks, range);
    } catch (error) {
      if (flags === 0 || (error as { code?: string }).code !== "EINVAL") throw error;
      isDirect = false;
      return await readFile(name, range);
    } finally {
      spare.push(blocks);
      if (fd >= 0) fs.closeSync(fd);
    }
  };
  return readFile;
}

async function readBlocks(
  fd: number,
  blocks: Uint8Array,
  { fileOffset, into }: Parameters<ReadFile>[1],
): Promise<number> {
  let done = 0;
  while (done < into.length) {
    const lead = (fileOffset + done) % DIRECT_BLOCK_BYTES;
    const end = lead + into.length - done;
    const length = Math.min(
      Math.ceil(end / DIRECT_BLOCK_BYTES) * DIRECT_BLOCK_BYTES,
      blocks.length,
    );
    const { bytesRead } = await read(fd, blocks, 0, length, fileOffset + done - lead);
    if (bytesRead <= lead) break;
    const chunk = blocks.subarray(lead, Math.min(bytesRead, end));
    into.set(chunk, done);
    done += chunk.length;
  }
  return done;
}
