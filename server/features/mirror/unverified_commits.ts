/**
 * Remembers committed offsets that were read from the source, until they may be stored.
 *
 * After the mirror reads an offset, it must verify that the copy still matches the source's log.
 * Only then may it store the offset (MR8 in docs/internals/mirror.md). The mirror rereads the
 * offsets periodically, and on a slow link the next read comes before the verification. If each
 * read replaced the previous one, an active group's offset would never be stored.
 *
 * @module
 */

import type { CopyState } from "./mirror_nodes.ts";

/** Maximum total length of the keys. Further offsets wait for a later pass. */
const KEY_CHARS_MAX = 4_000_000;
/** The memory of an entry beside its key, in characters. */
const ENTRY_CHARS = 50;

/** A committed offset as the source had it at `readMs`. `null` means that it had none. */
export interface ReadCommit {
  readonly offset: number | null;
  readonly readMs: number;
}

/** A running mirror owns one. It retains only what the previous pass has asked for. */
export class UnverifiedCommits {
  #previous: Map<string, ReadCommit> = new Map();
  #current: Map<string, ReadCommit> = new Map();
  #chars = 0;

  /** Call it after a complete pass. */
  endPass(): void {
    this.#previous = this.#current;
    this.#current = new Map();
    this.#chars = 0;
  }

  /**
   * Returns the newest committed offset that was read from the source before the copy was last
   * verified against it. That is `read` itself, an offset from an earlier pass, or `null` if there
   * is none.
   */
  verified(
    read: ReadCommit,
    { copy, group }: { copy: CopyState; group: string },
  ): ReadCommit | null {
    if (copy.verifiedMs > read.readMs) return read;
    const key = `${copy.topicEpoch} ${copy.partition} ${group}`;
    const earlier = this.#previous.get(key) ?? read;
    const isVerified = copy.verifiedMs > earlier.readMs;
    if (copy.isFetching && this.#chars < KEY_CHARS_MAX) {
      this.#chars += key.length + ENTRY_CHARS;
      this.#current.set(key, isVerified ? read : earlier);
    }
    return isVerified ? earlier : null;
  }
}
