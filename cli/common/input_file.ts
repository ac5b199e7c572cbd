/**
 * Opens the files that commands read.
 *
 * @module
 */

import { FailureError, systemReason } from "./exit.ts";

const READ_BYTES = 512 * 1024;

/** The content of a file or of standard input. */
export interface Input {
  /** Each chunk is valid until the next one is requested. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** `Infinity` for a stream, such as a pipe. */
  readonly sizeBytes: number;
}

/** Opens a file for reading. Reading closes it. @throws {FailureError} */
export async function openFile(path: string): Promise<Input> {
  const explain = (cause: unknown): never => {
    throw new FailureError(`Can't read ${path}: ${systemReason(cause)}.`, { cause });
  };
  const { isDirectory, isFile, size } = await Deno.stat(path).catch(explain);
  if (isDirectory) throw new FailureError(`${path} is a directory: specify a file.`);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    using file = await Deno.open(path).catch(explain);
    const buffer = new Uint8Array(READ_BYTES);
    while (true) {
      const count = await file.read(buffer).catch(explain);
      if (count === null) return;
      yield buffer.subarray(0, count);
    }
  }
  return { chunks: chunks(), sizeBytes: isFile ? size : Infinity };
}
