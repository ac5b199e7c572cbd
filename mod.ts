/**
 * Walrus as a library: a write-ahead log with many topics in one directory.
 *
 * Start with {@linkcode Walrus.open}. An append is durable when its promise resolves. Concurrent
 * appends share one fsync, so keep many in flight for high throughput.
 *
 * @example
 * ```ts
 * import { Walrus } from "@walrus/walrus";
 *
 * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
 * await walrus.appendForTopic("greetings", "hello");
 * console.log(new TextDecoder().decode((await walrus.readNext("greetings", { checkpoint: true
 * }))!));
 * ```
 *
 * @module
 */

export {
  type Payload,
  type StoredEntry,
  type TopicEntry,
  Walrus,
  type WalrusOptions,
} from "./storage/library/mod.ts";
export type { FsyncPolicy } from "./storage/common/types.ts";
export {
  CorruptionError,
  DiskFullError,
  ForeignDirectoryError,
  IllFormedTextError,
  LogClosedError,
  OutOfRangeError,
  StoreFailedError,
  TooLargeError,
  UnstableDiskError,
} from "./storage/common/errors.ts";
export { DiskError } from "./world/disk.ts";
