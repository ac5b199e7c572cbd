/**
 * The metadata of mirrors, and its encoding. It needs metadata version 2.
 *
 * @module
 */

import {
  bool,
  type Field,
  list,
  oneOf,
  orNull,
  string,
  struct,
  u32,
  u64,
} from "../../../world/mod.ts";
import type { AclBinding } from "../../common/mod.ts";

/** What to mirror. ⛔ MR6: it contains no secret, because metadata reaches the backup. */
export interface MirrorSpec {
  /** Up to 64 letters, digits, ".", "_" and "-". */
  readonly name: string;
  /** See `SourceAddress`. */
  readonly bootstrap: string;
  readonly configFile: string;
  /**
   * RE2 patterns for the entire name of a topic. `include` selects new topics only. `exclude` may
   * be "".
   */
  readonly include: string;
  readonly exclude: string;
  /** Limit for the cluster, of which each node gets an equal part. 0 means none. */
  readonly bytesPerSecond: number;
  /** Whether the source's ACLs are followed. */
  readonly copiesAcls: boolean;
}

/** A mirror. */
export interface MirrorInfo {
  readonly spec: MirrorSpec;
  /** The id of the source cluster. */
  readonly clusterId: string;
  readonly isPaused: boolean;
  /** Whether all topics were promoted. The mirror then only watches the source for late records. */
  readonly isPromoted: boolean;
  /**
   * The promoted topics, with the ends of their partitions at that time. They are never copied
   * again.
   */
  readonly promoted: Map<string, { sourceId: string; ends: readonly number[] }>;
  /** The ACLs that exist only because this mirror has granted them, by user. */
  readonly acls: Map<string, readonly AclBinding[]>;
  /** Other ACLs that the source has or had, by user. They grant nothing. See `mirror_acls.ts`. */
  trackedAcls?: Map<string, readonly AclBinding[]>;
}

/**
 * What the removed mirrors of one source leave for its next mirror. It needs metadata version 4.
 */
export interface FormerSource {
  /** The topics that they have made writable. */
  readonly promoted: string[];
  /** The ACLs that came from the source, by user. */
  readonly acls: Map<string, readonly AclBinding[]>;
}

/** What the source has done to a partition. Metadata stores the index. */
const STOP_CAUSES = ["deleted", "compacted", "unreadable", "truncated", "recreated"] as const;

/**
 * The value of `MirrorStop.text` that marks a partition whose initial mirroring hasn't caught up
 * yet. In that phase, if the source deletes records before they are copied, the mirror skips them
 * instead of stopping for an operator. The text is stored in metadata, so it must not change. It is
 * never shown to users.
 */
export const FIRST_COPY_CODE = "the first copy has not caught up";

/** Why a partition's copy has stopped. */
export interface MirrorStop {
  readonly index: number;
  readonly cause: typeof STOP_CAUSES[number];
  /** A description for people, or {@link FIRST_COPY_CODE}. */
  readonly text: string;
  /** Whether an operator has accepted such losses, until the partition has caught up. */
  readonly isSkipping: boolean;
}

/** Marks a topic as a copy. Copy on write. */
export interface TopicMirror {
  /** The name of the mirror. */
  readonly name: string;
  /** The topic's id in the source, or "" if it has none. */
  readonly sourceId: string;
  /** When the copy began, in Unix milliseconds. */
  readonly createdMs: number;
  readonly stops: readonly MirrorStop[];
}

/** Identifies one message of a partition. */
export interface MessageDigest {
  readonly offset: number;
  readonly digest: number;
}

/** The state of the source at a topic's last recopy, by partition. It needs metadata version 3. */
export interface RecopyInfo {
  /** The first offset of the new copy. */
  readonly startOffsets: readonly number[];
  /** The source's leader epoch at the common end. */
  readonly sourceEpochs: readonly number[];
  /** The last message before the common end, if the source lacks topic ids or leader epochs. */
  readonly lastMessages: readonly (MessageDigest | null)[];
}

/**
 * ⛔ MR4. Whether the copy is still a part of the source's log, so that it may continue after a gap.
 */
export function isSkippable({ cause }: Pick<MirrorStop, "cause">): boolean {
  return cause !== "truncated" && cause !== "recreated";
}

/** Encodes a {@link MirrorSpec}. */
export const mirrorSpec: Field<MirrorSpec> = struct<MirrorSpec>({
  name: string,
  bootstrap: string,
  configFile: string,
  include: string,
  exclude: string,
  bytesPerSecond: u64,
  copiesAcls: bool,
});
/** Encodes a {@link MirrorStop}. */
export const mirrorStop: Field<MirrorStop> = struct<MirrorStop>({
  index: u32,
  cause: oneOf(STOP_CAUSES),
  text: string,
  isSkipping: bool,
});
/** Encodes a {@link MessageDigest}. */
export const messageDigest: Field<MessageDigest> = struct<MessageDigest>({
  offset: u64,
  digest: u32,
});
/** Encodes a {@link RecopyInfo}. */
export const recopyInfo: Field<RecopyInfo> = struct<RecopyInfo>({
  startOffsets: list(u64),
  sourceEpochs: list(u32),
  lastMessages: list(orNull(messageDigest)),
});
/** Encodes a {@link TopicMirror}. */
export const topicMirror: Field<TopicMirror> = struct<TopicMirror>({
  name: string,
  sourceId: string,
  createdMs: u64,
  stops: list(mirrorStop),
});
