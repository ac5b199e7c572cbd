/**
 * Group operations that any node accepts and routes to the coordinator (`coordinator_calls.ts`).
 *
 * @module
 */

import {
  type Expecting,
  mapConcurrently,
  type OffsetChange,
  OffsetOutOfRangeError,
  type Owned,
  type PartitionOffsets,
  PartitionRequiredError,
  type ResetTarget,
  UnknownTopicError,
} from "../../common/mod.ts";
import { APPEND_BATCH_MESSAGES, type OffsetCommit } from "./offsets/mod.ts";
import { type PartitionInfo, partitionName, topicOfPartition } from "../../metadata/mod.ts";
import { findNextMessage, routeOffsetAt } from "../../controller/mod.ts";
import { defineService, type LocalEndpoints, serve } from "../../rpc/mod.ts";
import type { ConsumerHeartbeat, HeartbeatResult } from "./consumer_heartbeat.ts";
import type { GroupCoordinator, GroupCoordinatorDeps } from "./coordinator.ts";
import { callCoordinator, type CoordinatorEndpoint, coordinatorRpc } from "./coordinator_calls.ts";
import type { DescribedGroup } from "./described_group.ts";
import { GroupError, groupNotFound } from "./group_error.ts";
import { type MembersReport, notEmptyMessage } from "./member_report.ts";
import type { FeatureBroker } from "../contract/mod.ts";
import { storeMirroredOffsets } from "./mirrored_offsets.ts";
import { type GroupCondition, requireGroupCondition } from "./group_condition.ts";
import type { Forwarding, MemberCommit, OffsetCommitter } from "./offset_committer.ts";

type Served = Omit<GroupCoordinator, "commit"> & Omit<OffsetCommitter, "commit">;

/**
 * Declares an RPC for the named coordinator method. The method's first parameter must be the
 * segment.
 */
function groupRpc<Name extends keyof Served>(options: { isIdempotent: boolean }) {
  type Deps = Served[Name] extends (segment: never, ...args: infer Args) => Promise<infer Response>
    ? [Args, Response]
    : never;
  return coordinatorRpc<Deps[0], Deps[1]>(options);
}

const GROUP_RPC = defineService("groups", {
  delete: groupRpc<"delete">({ isIdempotent: false }),
  deleteOffsets: groupRpc<"deleteOffsets">({ isIdempotent: false }),
  describe: groupRpc<"describe">({ isIdempotent: true }),
  commitAsNonMember: groupRpc<"commitAsNonMember">({ isIdempotent: false }),
  commitAsMember: groupRpc<"commitAsMember">({ isIdempotent: true }),
  heartbeat: coordinatorRpc<Parameters<Forwarding["heartbeat"]>, HeartbeatResult>({
    isIdempotent: true,
  }),
  importOffsets: groupRpc<"importOffsets">({ isIdempotent: true }),
  mirrorOffsets: coordinatorRpc<[groupId: string, commits: readonly OffsetCommit[]], void>({
    isIdempotent: true,
  }),
  reportMembers: groupRpc<"reportMembers">({ isIdempotent: true }),
});

/** Serves the group RPCs with the local coordinator. */
export function serveGroups(
  { committedOffsets, coordinator, routes }: Pick<
    GroupCallsDeps,
    "committedOffsets" | "coordinator" | "routes"
  >,
): LocalEndpoints<typeof GROUP_RPC> {
  return serve(GROUP_RPC, {
    delete: (request) => coordinator().delete(...request),
    deleteOffsets: (request) => coordinator().deleteOffsets(...request),
    describe: (request) => coordinator().describe(...request),
    commitAsNonMember: (request) => coordinator().committer.commitAsNonMember(...request),
    commitAsMember: (request) => coordinator().committer.commitAsMember(...request),
    heartbeat: ([, ...request]) => coordinator().serveHeartbeat(...request),
    importOffsets: (request) => coordinator().committer.importOffsets(...request),
    mirrorOffsets: ([segment, groupId, commits]) =>
      storeMirroredOffsets(coordinator(), {
        commits,
        groupId,
        routes,
        segment,
        table: committedOffsets.table,
      }),
    reportMembers: (request) => coordinator().reportMembers(...request),
  });
}

/** Maximum number of concurrent offset lookups in a reset. */
const LOOKUP_LIMIT = { concurrency: 16 };

/** Dependencies of {@link GroupCalls}. */
export interface GroupCallsDeps
  extends
    Pick<GroupCoordinatorDeps, "clock" | "committedOffsets" | "ensureOffsetsTopic" | "routes"> {
  readonly coordinator: () => GroupCoordinator;
  readonly broker: () => Pick<FeatureBroker, "listOffsets">;
}

/**
 * The client side of the group RPCs. The broker calls it for administrative operations on groups.
 */
export class GroupCalls implements Forwarding {
  readonly #deps: GroupCallsDeps;
  readonly #rpc: ReturnType<typeof serveGroups>;

  constructor(deps: GroupCallsDeps) {
    this.#rpc = serveGroups(deps);
    this.#deps = deps;
  }

  /** @throws {GroupError} `unknownGroup` if the offsets topic doesn't exist yet. */
  #call<Args extends unknown[], Response>(
    endpoint: CoordinatorEndpoint<Args, Response>,
    ...args: NoInfer<Args>
  ): Promise<Response> {
    return callCoordinator(this.#deps.routes, endpoint, args).catch((error) => {
      throw error instanceof UnknownTopicError ? groupNotFound(`${args[0]}`) : error;
    });
  }

  /**
   * Commits offsets for several partitions atomically. It doesn't check that the offsets are in
   * range.
   */
  async commitGroupOffsets(
    group: string,
    commits: readonly OffsetCommit[],
    owner: string,
    condition?: GroupCondition,
  ): Promise<void> {
    await this.#deps.ensureOffsetsTopic();
    await this.#call(this.#rpc.commitAsNonMember, group, commits, owner, condition);
  }

  commitAsMember(request: MemberCommit, commits: readonly OffsetCommit[]): Promise<void> {
    return this.#call(this.#rpc.commitAsMember, request, commits);
  }

  async heartbeat(
    group: string,
    request: ConsumerHeartbeat,
    caller: string,
  ): Promise<HeartbeatResult> {
    await this.#deps.ensureOffsetsTopic();
    return await this.#call(this.#rpc.heartbeat, group, request, caller);
  }

  /** See {@link OffsetCommitter.importOffsets}. */
  async importOffsets(
    group: string,
    { commits, owner }: { commits: readonly OffsetCommit[]; owner: string },
  ): Promise<void> {
    await this.#deps.ensureOffsetsTopic();
    for (let at = 0; at < commits.length; at += APPEND_BATCH_MESSAGES) {
      const some = commits.slice(at, at + APPEND_BATCH_MESSAGES);
      await this.#call(this.#rpc.importOffsets, group, some, owner);
    }
  }

  /** See {@link storeMirroredOffsets}. */
  async mirrorOffsets(group: string, commits: readonly OffsetCommit[]): Promise<void> {
    await this.#deps.ensureOffsetsTopic();
    for (let at = 0; at < commits.length; at += APPEND_BATCH_MESSAGES) {
      await this.#call(
        this.#rpc.mirrorOffsets,
        group,
        commits.slice(at, at + APPEND_BATCH_MESSAGES),
      );
    }
  }

  /** Deletes an empty group and its committed offsets. */
  deleteGroup(group: string, expecting?: Expecting): Promise<void> {
    return this.#call(this.#rpc.delete, group, expecting);
  }

  /** Describes a group. Returns `null` if it doesn't exist. */
  describeGroup(group: string): Promise<DescribedGroup | null> {
    return this.#call(this.#rpc.describe, group).catch(ifUnknown(null));
  }

  /**
   * Deletes committed offsets, except for subscribed topics. Returns an error or `null` per
   * partition.
   */
  async deleteGroupOffsets(
    group: string,
    partitions: readonly string[],
  ): Promise<(Error | null)[]> {
    const subscribed = new Set(await this.#call(this.#rpc.deleteOffsets, group, partitions));
    return partitions.map((partition) => {
      const topic = topicOfPartition(partition);
      if (this.#deps.routes.partitionNow(partition) === undefined) {
        return new UnknownTopicError(partition);
      }
      if (!subscribed.has(topic)) return null;
      return new GroupError("subscribed", `group ${group} is still subscribed to topic ${topic}`);
    });
  }

  /** Reports the members of one group, or of all groups. Groups without members may be omitted. */
  async members(group: string | null): Promise<MembersReport[]> {
    const found: MembersReport[] = [];
    for (let after = "";;) {
      const some = await this.#call(this.#rpc.reportMembers, group, after).catch(ifUnknown([]));
      found.push(...some);
      if (group !== null || some.length === 0) return found;
      after = some.at(-1)!.group;
    }
  }

  /**
   * Atomically resets a group's offsets in one or all partitions of a topic: to the start, the end,
   * an offset or a timestamp, or by a distance. Returns the changes, also for a dry run.
   * A new group is charged to the memory quota of `owner`.
   *
   * @throws {GroupError} if the group has members.
   */
  async resetGroup(
    group: string,
    target: ResetTarget,
    { owner = "" }: Owned = {},
  ): Promise<OffsetChange[]> {
    const { clock, committedOffsets, routes } = this.#deps;
    const { expected, isDryRun, partition: index = null, to, topic } = target;
    const info = await routes.mustFindPartition(partitionName(topic, index ?? 0));
    let requested = index === null ? info.topic.partitions : [info];
    const isListed = typeof to === "object" && "offsets" in to;
    const offsets = new Map(
      isListed ? to.offsets.map((each) => [each.partition, each.offset]) : [],
    );
    if (isListed) {
      requested = await Promise.all(
        offsets.keys().map((index) => routes.mustFindPartition(partitionName(topic, index))),
      );
    }
    if (typeof to === "object" && "offset" in to && requested.length > 1) {
      throw new PartitionRequiredError(topic, requested.length);
    }
    // A dry run checks this too, so that it doesn't report changes that the real reset would
    // reject.
    const [members] = await this.members(group);
    if (members !== undefined && members.members.length > 0) {
      throw new GroupError("groupNotEmpty", notEmptyMessage(members));
    }
    const previousOffsets = await committedOffsets.fetchOffsets(group, null);
    if (typeof to === "object" && "shiftBy" in to && requested.length > 1) {
      // A first commit near the log start would make a consumer with `auto.offset.reset=latest`
      // replay everything.
      requested = requested.filter(({ name }) => previousOffsets.has(name));
      if (requested.length === 0) {
        throw new PartitionRequiredError(topic, info.topic.partitions.length);
      }
    }
    const found = await mapConcurrently(
      requested,
      (each) =>
        this.#findOffset(each, {
          to: isListed ? { offset: offsets.get(each.index)! } : to,
          from: previousOffsets.get(each.name)?.offset ?? 0,
        }),
      LOOKUP_LIMIT,
    );
    // Offsets that Kafka clients committed expire once the group is empty. Offsets that replace
    // them must expire too.
    const isKafka = members !== undefined ||
      [...previousOffsets.values()].some(({ commitMetadata }) => commitMetadata !== null);
    const committedMs = Math.max(0, Math.round(clock.wallMs()));
    const commitMetadata = isKafka ? { leaderEpoch: -1, committedMs, metadata: "" } : null;
    const commits = requested.map(({ name, topicEpoch }, i) => (
      { partition: { name, topicEpoch }, groupId: group, offset: found[i]!, commitMetadata }
    ));
    const moves = (isListed ? to.offsets : []).flatMap(({ from, offset, partition }) =>
      from ? [{ partition: partitionName(topic, partition), offset, from }] : []
    );
    const condition = expected || moves.length > 0 ? { expected, moves } : undefined;
    // A dry run doesn't reach the coordinator, which checks the condition otherwise.
    const stored = committedOffsets.table.groups.get(group)?.offsets ?? null;
    if (condition && isDryRun) requireGroupCondition(condition, stored, routes);
    if (!isDryRun) await this.commitGroupOffsets(group, commits, owner, condition);
    return requested.map(({ index, name }, i) => (
      { topic, partition: index, from: previousOffsets.get(name)?.offset ?? null, to: found[i]! }
    ));
  }

  async #findOffset(
    { name, topic }: PartitionInfo,
    { from, to }: { from: number; to: Exclude<ResetTarget["to"], PartitionOffsets> },
  ): Promise<number> {
    const { broker, routes } = this.#deps;
    const { logStartOffset: first, highWatermark: next } = await broker().listOffsets(
      name,
      routes.topicIds.of(topic),
    );
    if (to === "earliest") return first;
    if (to === "latest") return next;
    if ("shiftBy" in to) {
      const clamp = (offset: number) => Math.min(next, Math.max(first, offset));
      const offset = clamp(from);
      if (to.shiftBy <= 0 || offset === next) return clamp(offset + to.shiftBy);
      // Count a forward shift from the first message at or after `offset`, even an aborted one,
      // which some consumers receive. Otherwise a shift by 1 might skip only a transaction marker,
      // or an offset that compaction has removed. If the lookup fails, count from `offset`: the
      // operator may want to skip exactly the batch that is unreadable.
      const message = await findNextMessage(routes, name, { offset, isUncommitted: true }).catch(
        () => null,
      );
      return clamp((message?.offset ?? offset) + to.shiftBy);
    }
    if ("time" in to) return (await routeOffsetAt(routes, name, to.time))?.offset ?? next;
    if (to.offset >= first && to.offset <= next) return to.offset;
    throw new OffsetOutOfRangeError(
      `offset ${to.offset} is out of range for ${name}: expected ${first} to ${next}`,
    );
  }
}

function ifUnknown<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof GroupError && error.problem === "unknownGroup") return fallback;
    throw error;
  };
}
