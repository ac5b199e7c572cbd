/**
 * The target assignment of a consumer protocol group (KIP-848): the partitions that each member
 * should own. `reconciler.ts` moves the members toward it.
 *
 * @module
 */

import {
  type Assignor,
  ASSIGNORS,
  assignPartitions,
  parsePartitionId,
  type SubscribedTopic,
} from "./assignor.ts";
import { areSame, type Member } from "./consumer_member.ts";
import { type GroupMembers, mostFrequent, type TopicFilter } from "./group.ts";
import type { Reconciler } from "./reconciler.ts";
import type { Subscription } from "./subscriptions.ts";

/**
 * Minimum time between two computations of a group's assignment. It is `msPerMember` for each
 * member beyond `fromMembers`: 0 for 100 members, and 450 ms for 1,000. Computing the assignment of
 * a large group is expensive, so a burst of joins must not trigger one computation per member.
 */
const ASSIGNMENT_DELAY = { fromMembers: 100, msPerMember: 0.5 };

const ALL_TOPICS: TopicFilter = () => true;

/** A group's view of the cluster's topics. */
export interface GroupTopics {
  /** Increases whenever the results of the other methods may have changed. */
  readonly version: number;
  find(name: string): SubscribedTopic | undefined;
  /**
   * Returns the names of the topics that match a regular expression, or `null` if it isn't resolved
   * yet.
   */
  matching(pattern: string): readonly string[] | null;
}

/** Dependencies of a {@link TargetAssignment}. */
export interface TargetAssignmentDeps {
  readonly members: GroupMembers<Member>;
  readonly topics: GroupTopics;
  readonly reconciler: Pick<Reconciler, "holdRecreatedPartitions">;
}

/** Owns the `topics` and the `target` of each member. The group calls it. */
export class TargetAssignment {
  readonly #deps: TargetAssignmentDeps;
  /** The {@link GroupTopics.version} at which the subscriptions were last resolved. */
  #topicsVersion = -1;
  #patterns: Set<string> = new Set();
  /** Whether the target assignment must be recomputed. */
  #isOutdated = false;
  /** Earliest time at which the target assignment may be recomputed. */
  #nextAssignmentMs = -Infinity;

  constructor(deps: TargetAssignmentDeps) {
    this.#deps = deps;
  }

  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  /** The regular expressions of all members. */
  get patterns(): ReadonlySet<string> {
    return this.#patterns;
  }

  /** The assignor that most members prefer. */
  get assignor(): Assignor {
    const names = this.#deps.members.values().map(({ assignor }) => assignor);
    const name = mostFrequent(names.filter((assignor) => assignor !== ""));
    return ASSIGNORS.find((assignor) => assignor === name) ?? ASSIGNORS[0]!;
  }

  markOutdated(): void {
    this.#isOutdated = true;
  }

  /** Registers a member's regular expression, unless it is empty. */
  addPattern(pattern: string): void {
    if (pattern !== "") this.#patterns.add(pattern);
  }

  /** Marks the target assignment as outdated if the topics or the member's ACLs have changed. */
  checkTopics(member: Member, isVisible: TopicFilter = ALL_TOPICS): void {
    const isFiltered = member.subscription.pattern !== "" || member.classic !== null;
    const hasAclChange = isFiltered && isVisible !== member.isVisible;
    member.isVisible = isVisible;
    if (hasAclChange || this.#topicsVersion !== this.#deps.topics.version) this.#isOutdated = true;
  }

  /** Recomputes an outdated assignment. Returns `null` unless a member's target has changed. */
  maybeUpdate(nowMs: number): { topicsChanged: boolean } | null {
    if (!this.#isOutdated || nowMs < this.#nextAssignmentMs) return null;
    // Wait until all patterns are resolved. Otherwise a coordinator failover would revoke the
    // matching topics.
    if ([...this.#patterns].some((pattern) => this.#deps.topics.matching(pattern) === null)) {
      return null;
    }
    const extraMembers = Math.max(0, this.#deps.members.size - ASSIGNMENT_DELAY.fromMembers);
    this.#nextAssignmentMs = nowMs + extraMembers * ASSIGNMENT_DELAY.msPerMember;
    this.#isOutdated = false;
    const topicsChanged = this.#topicsVersion !== this.#deps.topics.version;
    this.#lookUpTopics();
    const members = [...this.#deps.members.values()];
    const subscribers = members.map(({ id, instanceId, target, topics }) => ({
      id,
      instanceId,
      topics,
      partitions: target,
    }));
    const assignment = assignPartitions(subscribers, this.assignor);
    const isSame = members.every(({ id, target }) => areSame(assignment.get(id)!, target));
    if (isSame) return null;
    for (const member of members) member.target = assignment.get(member.id)!;
    return { topicsChanged };
  }

  #lookUpTopics(): void {
    const { topics: source } = this.#deps;
    this.#topicsVersion = source.version;
    this.#patterns = new Set();
    // Members with the same subscription and ACLs share the result.
    const found = new Map<TopicFilter, Map<Subscription, readonly SubscribedTopic[]>>();
    for (const member of this.#deps.members.values()) {
      const { pattern, topics } = member.subscription;
      this.addPattern(pattern);
      const isVisible = pattern === "" ? ALL_TOPICS : member.isVisible ?? this.#ownedFilter(member);
      const bySubscription = found.getOrInsert(isVisible, new Map());
      member.topics = bySubscription.getOrInsertComputed(member.subscription, () => {
        const matching = pattern === "" ? [] : source.matching(pattern) ?? [];
        const names = new Set([...topics, ...matching.filter(isVisible)]);
        return [...names].flatMap((name) => source.find(name) ?? []);
      });
      if (member.classic === null) continue;
      // JoinGroup isn't rejected for a topic that the user may not describe.
      const visible = member.topics.filter(({ name }) => member.isVisible?.(name) ?? true);
      if (visible.length < member.topics.length) member.topics = visible;
      this.#deps.reconciler.holdRecreatedPartitions(member);
    }
  }

  /**
   * Returns a filter that matches only the topics in which the member owns partitions.
   *
   * ⛔ After a coordinator failover, a member's ACLs are unknown until its next heartbeat. This
   * filter replaces them until then. Otherwise the member's subscription pattern could match a
   * topic that its user may not describe.
   */
  #ownedFilter({ partitions }: Member): TopicFilter {
    const ids = new Set([...partitions.keys()].map((id) => parsePartitionId(id).topicId));
    return (name) => ids.has(this.#deps.topics.find(name)?.id ?? "");
  }
}
