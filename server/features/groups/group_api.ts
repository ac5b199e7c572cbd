/**
 * The group coordinator's part of the broker interface.
 *
 * @module
 */

import type { Joined, JoinRequest, Synced, SyncRequest } from "./classic_group.ts";
import type { ConsumerHeartbeat, HeartbeatResult } from "./consumer_heartbeat.ts";
import type { ClassicRequest, Group, MemberIdentity, MemberOfGeneration } from "./group.ts";
import type { OffsetToCommit } from "./offset_commits.ts";
import type { CommittedGroupOffset } from "./offsets/mod.ts";
import type { ShareHeartbeat, ShareHeartbeatResult } from "./share_group.ts";

/** An element of the result of {@link GroupCoordinator.list}. */
export interface ListedGroup extends Pick<Group, "kind" | "protocolType" | "state"> {
  readonly groupId: string;
}

/** The requests that group members send to the coordinator. */
export interface GroupApi {
  /** Returns the id of the current coordinator node. */
  coordinator(): Promise<number>;
  /** See {@link ClassicGroup.join}. A new group is charged to the memory quota of `caller`. */
  join(groupId: string, request: JoinRequest, caller?: string): Promise<Joined>;
  /** See {@link ClassicGroup.sync}. */
  sync(groupId: string, request: SyncRequest): Promise<Synced>;
  /** See {@link ClassicGroup.heartbeat}. */
  heartbeat(groupId: string, request: ClassicRequest): Promise<void>;
  /** Removes members. Returns an error or `null` for each. */
  leave(groupId: string, members: readonly MemberIdentity[]): Promise<(unknown | null)[]>;
  /** See {@link ConsumerGroup.heartbeat}. */
  consumerHeartbeat(
    groupId: string,
    request: ConsumerHeartbeat,
    caller?: string,
  ): Promise<HeartbeatResult>;
  /** See {@link ShareGroup.heartbeat}. */
  shareHeartbeat(
    groupId: string,
    beat: ShareHeartbeat,
    caller?: string,
  ): Promise<ShareHeartbeatResult>;
  /**
   * Commits offsets. Resolves with an error or `null` per offset when all are durable.
   *
   * If this node isn't the coordinator, it forwards the commit of a non-member, because
   * librdkafka's tools would retry on this node forever. ⛔ A commit that this node has accepted as
   * the coordinator is never forwarded to a successor, where it could overwrite a newer offset
   * (coordination/segment_owner.ts).
   */
  commit(
    groupId: string,
    member: MemberOfGeneration,
    offsets: readonly OffsetToCommit[],
    caller?: string,
  ): Promise<(unknown | null)[]>;
  /**
   * Returns a group's committed offsets for the given partitions, or for all if `null`. Works on
   * any node.
   */
  fetchOffsets(
    groupId: string,
    partitions: readonly string[] | null,
  ): Promise<ReadonlyMap<string, CommittedGroupOffset | Error>>;
  /** Checks that an offset fetch comes from a member with a current epoch. */
  mustBeMember(groupId: string, member: MemberOfGeneration): Promise<void>;
  /** Calls `visit` for each group, or for none if this node is not the coordinator. */
  list(visit: (group: ListedGroup) => void): Promise<void>;
}
