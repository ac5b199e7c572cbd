/**
 * The committed offsets, queues and shared cursors that a topic import brings along. Rule M11 is
 * defined in docs/internals/restore.md.
 *
 * @module
 */

import { MalformedError } from "../../world/mod.ts";
import { RejectedError } from "../common/mod.ts";
import type { OffsetCommit } from "../features/groups/offsets/mod.ts";
import { decodeStartState, encodeStartState } from "../features/queues/queue_record.ts";
import type { StoredQueue } from "../features/queues/queue_state.ts";
import type { Span } from "../features/queues/queue_types.ts";
import { type CommandOf, partitionName, TOPIC_QUEUES_MAX } from "../metadata/mod.ts";

/**
 * Maximum size of the queue states of one import, in bytes. They stay in metadata as long as their
 * queues.
 */
export const IMPORTED_QUEUES_BYTES_MAX: number = 1024 * 1024;

/**
 * Heap size of a group, of an offset and of non-empty commit metadata, excluding their text, in
 * bytes.
 */
const GROUP_BYTES = 400;
const COMMIT_BYTES = 96;
const METADATA_BYTES = 96;
const NO_STATE = new Uint8Array(0);

/** The consumers of one partition at the restore point. */
export interface PartitionConsumers {
  readonly partition: number;
  /** The shared cursor of `GET`. */
  readonly cursor: number;
  /**
   * The leader epoch under which running consumers have read these messages, or `null` for another
   * topic name.
   */
  readonly leaderEpoch: number | null;
  readonly offsets: readonly {
    readonly group: string;
    readonly owner: string;
    readonly offset: number;
    /** The client's metadata string, or `null` if the offset never expires. */
    readonly metadata: string | null;
  }[];
  readonly queues: readonly {
    readonly name: string;
    readonly owner: string;
    readonly isShareGroup: boolean;
    /** See `encodeStartState`. In Base64. */
    readonly state: string;
  }[];
}

type ImportedQueue = CommandOf<"importTopic">["queues"][number];

/** Collects the consumers of one import until it finishes. `TopicImports` owns it. */
export class ImportedConsumers {
  readonly groups: Map<string, { owner: string; commits: OffsetCommit[] }> = new Map();
  readonly queues: Map<string, ImportedQueue & { startStates: Uint8Array[] }> = new Map();
  /** By partition index. */
  readonly positions: Map<number, Pick<PartitionConsumers, "cursor" | "leaderEpoch">> = new Map();
  readonly #creation: CommandOf<"createTopic">;
  #offsetBytesLeft: number;
  #queueBytesLeft = IMPORTED_QUEUES_BYTES_MAX;

  /** @param offsetBytesMax Memory limit for committed offsets. */
  constructor(creation: CommandOf<"createTopic">, offsetBytesMax: number) {
    this.#creation = creation;
    this.#offsetBytesLeft = offsetBytesMax;
  }

  /**
   * Adds the consumers' positions in an imported partition: committed offsets, queue states, and
   * the read position of the text protocol's `GET`. `range` has the offsets of the imported
   * messages.
   *
   * ⛔ Each position is clamped to `range` (rule M11 in docs/internals/restore.md). A position
   * before it would be out of range, and the consumer would be reset. A position after it would
   * skip new messages.
   *
   * @throws {RejectedError}
   */
  add(consumers: PartitionConsumers, { range, wallMs }: { range: Span; wallMs: number }): void {
    const { firstSegment: topicEpoch, partitions, topic } = this.#creation;
    const { cursor, leaderEpoch, offsets, partition: index, queues } = consumers;
    const partition = { name: partitionName(topic, index), topicEpoch };
    this.positions.set(index, { cursor: clamp(cursor, range), leaderEpoch });
    const empty = { leaderEpoch: -1, committedMs: wallMs, metadata: "" };
    this.#offsetBytesLeft -= 2 * METADATA_BYTES; // `empty` and `partition`
    for (const { group, metadata, offset, owner } of offsets) {
      const { commits } = this.groups.getOrInsert(group, { owner, commits: [] });
      if (commits.length === 0) this.#offsetBytesLeft -= GROUP_BYTES + group.length + owner.length;
      this.#offsetBytesLeft -= COMMIT_BYTES + (metadata ? METADATA_BYTES + metadata.length : 0);
      // A topic may have many idle groups, so their offsets share the id and the empty metadata.
      const groupId = commits[0]?.groupId ?? group;
      const commitMetadata = metadata === null ? null : metadata ? { ...empty, metadata } : empty;
      commits.push({ groupId, partition, offset: clamp(offset, range), commitMetadata });
    }
    for (const { state, ...queue } of queues) {
      const bytes = encodeStartState(clampedQueue(state, range));
      this.#queueBytesLeft -= bytes.length;
      const create = () => ({ ...queue, startStates: Array(partitions.length).fill(NO_STATE) });
      this.queues.getOrInsertComputed(queue.name, create).startStates[index] = bytes;
    }
    if (
      this.#offsetBytesLeft < 0 || this.#queueBytesLeft < 0 || this.queues.size > TOPIC_QUEUES_MAX
    ) {
      const what = this.#offsetBytesLeft < 0 ? "committed offsets" : "queues";
      throw new RejectedError(`${topic} has too many ${what} to import: use --no-consumers`);
    }
  }
}

function clamp(offset: number, { end, first }: Span): number {
  return Math.max(first, Math.min(offset, end));
}

/**
 * Drops leases, and all that refers to the logs or the id of the original queue.
 * @throws {RejectedError}
 */
function clampedQueue(state: string, range: Span): StoredQueue {
  try {
    const queue = decodeStartState(Uint8Array.fromBase64(state));
    if (queue.lists.length > 0) throw new MalformedError("Delay lists can't be imported.");
    const next = clamp(queue.next, range);
    const read = { first: range.first, end: next };
    const runs = queue.runs
      .map((run) => ({
        ...run,
        first: clamp(run.first, read),
        end: clamp(run.end, read),
        lease: null,
      }))
      .filter(({ end, first }) => first < end);
    return { ...queue, next, runs, deadLetterRanges: [] };
  } catch (error) {
    throw new RejectedError(`invalid queue state: ${(error as Error).message}`);
  }
}
