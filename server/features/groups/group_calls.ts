/**
 * What any node does with groups for its clients: it asks the coordinator, which may be itself (`coordinator_calls.ts`).
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import {
  mapConcurrently,
  type OffsetChange,
  OffsetOutOfRangeError,
  PartitionNeededError,
  type ResetTarget,
  UnknownTopicError,
} from "../../common/mod.ts";
import { type Cursors, INTERNAL_OFFSETS_TOPIC, type Move } from "./offsets/mod.ts";
import { type PartitionInfo, partitionName, topicOfPartition } from "../../metadata/mod.ts";
import { routeOffsetAt, type Routes } from "../../partitions/mod.ts";
import { defineService, type LocalEndpoints, serve } from "../../rpc/mod.ts";
import type { GroupCoordinator } from "./coordinator.ts";
import { callCoordinator, type CoordinatorEndpoint, coordinatorRpc } from "./coordinator_calls.ts";
import type { DescribedGroup } from "./described_group.ts";
import { GroupError, noGroup } from "./group_error.ts";
import { type MembersReport, membersText } from "./member_report.ts";

/** Declares the coordinator's method of this name, whose first parameter is the segment. */
function groupRpc<Name extends keyof GroupCoordinator>(options: { isIdempotent: boolean }) {
  type Parts = GroupCoordinator[Name] extends
    (segment: never, ...args: infer Args) => Promise<infer Response> ? [Args, Response] : never;
  return coordinatorRpc<Parts[0], Parts[1]>(options);
}

const GROUP_RPC = defineService("groups", {
  delete: groupRpc<"delete">({ isIdempotent: false }),
  deleteOffsets: groupRpc<"deleteOffsets">({ isIdempotent: false }),
  describe: groupRpc<"describe">({ isIdempotent: true }),
  move: groupRpc<"move">({ isIdempotent: false }),
  reportMembers: groupRpc<"reportMembers">({ isIdempotent: true }),
});

/** Serves the calls of all nodes to this node's group coordinator. */
export function serveGroups(coordinator: () => GroupCoordinator): LocalEndpoints<typeof GROUP_RPC> {
  return serve(GROUP_RPC, {
    delete: (request) => coordinator().delete(...request),
    deleteOffsets: (request) => coordinator().deleteOffsets(...request),
    describe: (request) => coordinator().describe(...request),
    move: (request) => coordinator().move(...request),
    reportMembers: (request) => coordinator().reportMembers(...request),
  });
}

/** Partitions that a reset looks at together. */
const LOOKUP_LIMIT = { concurrency: 16 };

/** What the calls need. */
export interface GroupCallsParts {
  readonly clock: Clock;
  readonly coordinator: () => GroupCoordinator;
  readonly cursors: Cursors;
  readonly routes: Routes;
  /** Creates the topic of committed offsets unless it exists. */
  readonly register: () => Promise<void>;
  /** The range of offsets that can be read. */
  readonly offsets: (
    partition: string,
    topicId: string,
  ) => Promise<{ first: number; next: number }>;
}

/** One per node. */
export class GroupCalls {
  readonly #parts: GroupCallsParts;
  readonly #rpc: ReturnType<typeof serveGroups>;

  constructor(parts: GroupCallsParts) {
    this.#rpc = serveGroups(parts.coordinator);
    this.#parts = parts;
  }

  /** @throws {GroupError} `unknownGroup`, if no group has ever needed a coordinator. */
  #call<Args extends unknown[], Response>(
    endpoint: CoordinatorEndpoint<Args, Response>,
    ...args: NoInfer<Args>
  ): Promise<Response> {
    return callCoordinator(this.#parts.routes, endpoint, args).catch((error) => {
      throw error instanceof UnknownTopicError ? noGroup(`${args[0]}`) : error;
    });
  }

  /** Moves a group in several partitions, or in none of them. Offsets that these don't have are not refused. */
  async commitGroupOffsets(group: string, moves: readonly Move[], owner: string): Promise<void> {
    const { register, routes } = this.#parts;
    if (routes.partitionNow(INTERNAL_OFFSETS_TOPIC) === undefined) await register();
    await this.#call(this.#rpc.move, group, moves, owner);
  }

  /** Deletes a group without members, with its positions. */
  delete(group: string): Promise<void> {
    return this.#call(this.#rpc.delete, group);
  }

  /** Describes a group. `null`: there is none. */
  describe(group: string): Promise<DescribedGroup | null> {
    return this.#call(this.#rpc.describe, group).catch(ifUnknown(null));
  }

  /** Forgets offsets of partitions that no member consumes. Returns an error or `null` for each. */
  async deleteOffsets(
    group: string,
    partitions: readonly string[],
  ): Promise<(Error | null)[]> {
    const subscribed = new Set(await this.#call(this.#rpc.deleteOffsets, group, partitions));
    return partitions.map((partition) => {
      const topic = topicOfPartition(partition);
      if (!subscribed.has(topic)) return null;
      return new GroupError("subscribed", `members of ${group} subscribe to ${topic}`);
    });
  }

  /** Reports the members of one group, or of all. Groups that only have positions may be missing. */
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
   * Moves a group in one partition or all of a topic, in all or none: to the first message, the end, an offset or a time.
   * Returns what changes, or would change. `owner`: whose share a new group is part of.
   *
   * @throws {GroupError} if the group has members.
   */
  async reset(group: string, target: ResetTarget, owner: string = ""): Promise<OffsetChange[]> {
    const { clock, cursors, routes } = this.#parts;
    const { isDryRun, partition: index = null, to, topic } = target;
    const known = await routes.mustFindPartition(partitionName(topic, index ?? 0));
    const asked = index === null ? known.topic.partitions : [known];
    if (typeof to === "object" && "offset" in to && asked.length > 1) {
      throw new PartitionNeededError(topic, asked.length);
    }
    // Also for a dry run: it would promise what the reset itself refuses.
    const [members] = await this.members(group);
    if (members !== undefined && members.members.length > 0) {
      throw new GroupError("notEmpty", membersText(members));
    }
    const found = await mapConcurrently(asked, (each) => this.#findOffset(each, to), LOOKUP_LIMIT);
    const before = await cursors.positionsOf(group, null);
    // What only Kafka clients have committed is forgotten some time after its last member. It stays so.
    const isKafka = members !== undefined || [...before.values()].some(({ note }) => note !== null);
    const committedMs = Math.max(0, Math.round(clock.wallMs()));
    const note = isKafka ? { leaderEpoch: -1, committedMs, metadata: "" } : null;
    const moves = asked.map((partition, i) => (
      { partition: identityOf(partition), cursor: group, offset: found[i]!, note }
    ));
    if (!isDryRun) await this.commitGroupOffsets(group, moves, owner);
    return asked.map(({ index, name }, i) => (
      { topic, partition: index, from: before.get(name)?.offset ?? null, to: found[i]! }
    ));
  }

  async #findOffset({ name, topic }: PartitionInfo, to: ResetTarget["to"]): Promise<number> {
    const { offsets, routes } = this.#parts;
    const { first, next } = await offsets(name, routes.topicIds.of(topic));
    if (to === "first") return first;
    if (to === "end") return next;
    if ("time" in to) return (await routeOffsetAt(routes, name, to.time))?.offset ?? next;
    if (to.offset >= first && to.offset <= next) return to.offset;
    throw new OffsetOutOfRangeError(
      `${name} has the offsets ${first} to ${next}, not ${to.offset}`,
    );
  }
}

function ifUnknown<T>(none: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof GroupError && error.problem === "unknownGroup") return none;
    throw error;
  };
}

/** What is sent of a partition. */
function identityOf({ topicEpoch, name }: PartitionInfo): Move["partition"] {
  return { topicEpoch, name };
}
