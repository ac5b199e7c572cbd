/**
 * The storage engine as a library: {@link Walrus}. Uses the rest of `storage/`, and the host's disk
 * and clock.
 *
 * @module
 */

export type { Payload, StoredEntry, TopicEntry } from "./entry.ts";
export { logNameOf } from "./topic.ts";
export { Walrus, type WalrusOptions } from "./walrus.ts";
