/**
 * Keeps the ACLs that a mirror has copied equal to those of its source cluster, until the first
 * *promotion* makes copied topics writable. Afterwards it only reports the differences (MR15 and
 * MR16 in docs/internals/mirror.md).
 *
 * A *withdrawn* ACL was copied from the source and is still in effect here, but the source no
 * longer grants it. It *opens* a topic if it gives a user access that the source refuses.
 *
 * @module
 */

import {
  type AclBinding,
  aclCommandOf,
  aclsText,
  forEachConcurrently,
  isSuperuserAcl,
  operationsAllowedBy,
  UnavailableError,
} from "../../common/mod.ts";
import {
  aclKeyOf,
  ACLS_MAX,
  aclsFromSource,
  commonAcls,
  isInternal,
  type MirrorInfo,
  mirrorsOfSource,
  sourceOwnsAcls,
  topicsOfMirror,
  withoutAcls,
} from "../../metadata/mod.ts";
import { addressOf, COMMAND_LIMIT, listing, type MirrorContext } from "./context.ts";
import type { MirrorProblem } from "./mirror_api.ts";
import { coversName, type MirroredAcls, mirroredAclsOf, SourceRights } from "./mirrored_acls.ts";
import type { SourceAcl } from "./source.ts";
import type { MirrorSession } from "./mirror_session.ts";

/**
 * Maximum number of differences of one kind that get their commands. The others are listed by
 * principal.
 */
const DETAILED_MAX = 100;
/** Maximum number of suggested ACLs that replace one pattern. */
const REPLACEMENTS_MAX = 50;

/** How the ACLs of the two clusters can differ. */
const DIFFERENCES = {
  exposes: {
    kind: "failing",
    text: "the source has withdrawn a right that still opens mirrored topics",
  },
  withdrawn: {
    kind: "waiting",
    text: "the source has withdrawn or restricted a right that remains here",
  },
  added: { kind: "waiting", text: "the source grants a right that this cluster doesn't" },
  opensPromoted: {
    kind: "waiting",
    text: "the source grants a right that would open promoted topics, so review it first",
  },
} as const;

/** One ACL of a principal. */
interface Grant {
  readonly user: string;
  readonly acl: AclBinding;
}

/** A change of one principal's ACLs, with its description for the operator. */
export interface Narrowing {
  readonly user: string;
  readonly add: AclBinding[];
  readonly remove: AclBinding[];
  readonly text: string;
}

interface Difference extends Grant {
  readonly type: keyof typeof DIFFERENCES;
}

/**
 * The source's ACLs as read at one time, and their comparison with this cluster's. The Raft leader
 * reads them periodically. So does any code that is about to create the copy of a topic.
 */
export class AclSync {
  readonly #context: MirrorContext;
  readonly #clusterId: string;
  readonly #wanted: MirroredAcls;
  /** `null` if the source has no authorizer, and so refuses nobody. */
  readonly #rights: SourceRights | null;

  /** Returns `null` unless a mirror of this source has `copiesAcls`. */
  static async read(
    context: MirrorContext,
    { clusterId, source, spec }: Pick<MirrorSession, "clusterId" | "source" | "spec">,
  ): Promise<AclSync | null> {
    const mirror = mirrorsOfSource(context.metadata.state, clusterId).find(({ spec }) =>
      spec.copiesAcls
    );
    if (mirror === undefined) return null;
    if (spec.copiesAcls) return new AclSync(context, { acls: await source.acls(), clusterId });
    // This mirror's own login may lack the right to list them.
    const other = context.openSource(addressOf(mirror));
    try {
      return new AclSync(context, { acls: await other.acls(), clusterId });
    } catch (error) {
      const reason = (error as Error).message;
      throw new UnavailableError(
        `the mirror ${mirror.spec.name} can't read the ACLs; repair or remove it: ${reason}`,
      );
    } finally {
      other.close();
    }
  }

  private constructor(
    context: MirrorContext,
    { acls, clusterId }: { acls: SourceAcl[] | null; clusterId: string },
  ) {
    this.#context = context;
    this.#clusterId = clusterId;
    this.#wanted = mirroredAclsOf(acls ?? []);
    this.#rights = acls && new SourceRights(acls);
  }

  /**
   * ⛔ Returns the topics that must not be copied yet, each with the reason. A topic is held back
   * if it is covered by an ACL that was copied earlier, and that gives a user access which the
   * source now refuses (rule MR16 in docs/internals/mirror.md). ACLs that `planned` will remove
   * are ignored.
   */
  async exposed(
    topics: readonly string[],
    planned: readonly Narrowing[] = [],
  ): Promise<Map<string, string>> {
    const reasons = new Map<string, string>();
    await this.#context.clock.scheduler.forEach(this.#withdrawn(), async (grant) => {
      if (planned.some(({ remove, user }) => user === grant.user && remove.includes(grant.acl))) {
        return;
      }
      for (const topic of await this.#exposedBy(grant, topics)) {
        const aclText = textOf(grant);
        reasons.set(
          topic,
          `the source refuses what ${aclText} allows here. The status has the command to revoke it`,
        );
      }
    });
    return reasons;
  }

  /**
   * Returns the ACL changes that make it safe to copy the topics `added`. They concern ACLs that
   * the source has withdrawn, but that are still in effect here and would cover a new topic. Each
   * is replaced with one ACL for every existing topic that it covers, so no running client loses
   * access. For example, the prefix `orders` becomes `orders-eu` and `orders-us`, and so doesn't
   * cover the new topic `orders-secret`.
   */
  async narrowings(added: readonly string[]): Promise<Narrowing[]> {
    const { clock: { scheduler }, metadata } = this.#context;
    const narrowings: Narrowing[] = [];
    await scheduler.forEach(
      this.#isFollowing ? [] : this.#withdrawn(),
      async (grant) => {
        const { acl, user } = grant;
        const exposed = await this.#exposedBy(grant, added);
        if (exposed.length === 0) return;
        const existing = coveredTopics(
          acl,
          [...metadata.state.topics.keys()].filter((name) => !isInternal(name)),
        );
        // An ACL that already opens a copy needs the operator's decision, and keeps failing
        // `check`.
        if ((await this.#exposedBy(grant, this.#copies)).length > 0) return;
        const add = [
          ...existing.map((name) => ({ ...acl, name, isPrefix: false })),
          ...coveredTopics(acl, added).flatMap((topic) =>
            this.#rights!.granted(acl, { topic, user })
          ),
        ];
        const aclText = textOf(grant);
        const { text } = listing(
          `The ACL ${aclText} is replaced with one for each other topic that it covers now, because the source refuses it for`,
          exposed,
        );
        narrowings.push({ user, add, remove: [acl], text });
      },
    );
    return narrowings;
  }

  /**
   * Describes the ACLs that let a user read these topics here, although the source has withdrawn
   * them. Rights to write are ignored: an operator may have revoked them in the source only to stop
   * the producers for the migration.
   */
  async readersOf(topics: readonly string[]): Promise<string[]> {
    const texts: string[] = [];
    await this.#context.clock.scheduler.forEach(this.#withdrawn(), async ({ acl, user }) => {
      if (!operationsAllowedBy(acl).includes("read")) return;
      const exposed = await this.#exposedBy({ user, acl: { ...acl, operation: "read" } }, topics);
      if (exposed.length > 0) texts.push(textOf({ acl, user }));
    });
    return texts;
  }

  /** Updates metadata, and returns the remaining differences. */
  async run(): Promise<MirrorProblem[]> {
    const { state } = this.#context.metadata;
    const errors: unknown[] = [];
    const wantedCount = this.#wanted.byUser.values().reduce((sum, { length }) => sum + length, 0);
    for (
      const { acls, spec: { name }, trackedAcls } of this.#mirrors.filter(({ spec }) =>
        spec.copiesAcls
      )
    ) {
      const users = [acls, trackedAcls, this.#wanted.byUser, state.users.acls].flatMap((
        byUser,
      ) => [...byUser?.keys() ?? []]);
      // One user at a limit must not keep the rights of others from being revoked.
      const update = (user: string) =>
        this.#update(user, { isOverLimit: wantedCount > ACLS_MAX, name }).catch((error) =>
          errors.push(error)
        );
      await forEachConcurrently(new Set(users), update, COMMAND_LIMIT);
    }
    if (errors.length > 0) throw errors[0];
    const omitted = omissionsOf(this.#wanted).map((each): MirrorProblem => ({
      ...each,
      kind: "waiting",
      advice:
        "If these clients need such rights here, run: walrus cli grant USER OPERATIONS topic NAME",
    }));
    return this.#isFollowing
      ? omitted
      : [...this.#problemsOf(await this.#differences()), ...omitted];
  }

  get #mirrors(): MirrorInfo[] {
    return mirrorsOfSource(this.#context.metadata.state, this.#clusterId);
  }

  get #isFollowing(): boolean {
    return sourceOwnsAcls(this.#context.metadata.state, this.#clusterId);
  }

  get #copies(): string[] {
    const { state } = this.#context.metadata;
    return this.#mirrors.flatMap(({ spec }) => topicsOfMirror(state, spec.name)).map(({ name }) =>
      name
    );
  }

  get #promoted(): string[] {
    const { formerSources, topics } = this.#context.metadata.state;
    const current = this.#mirrors.flatMap(({ promoted }) => [...promoted.keys()]);
    return [...formerSources.get(this.#clusterId)?.promoted ?? [], ...current].filter((name) =>
      topics.has(name)
    );
  }

  async #update(
    user: string,
    { isOverLimit, name }: { isOverLimit: boolean; name: string },
  ): Promise<void> {
    const { clock: { scheduler }, metadata } = this.#context;
    if (scheduler.isTimeUp) await scheduler.next("background");
    const { mirrors, users } = metadata.state;
    const mirror = mirrors.get(name);
    const isFollowing = this.#isFollowing && !mirror?.isPromoted;
    if (mirror === undefined) return;
    const inEffect = users.acls.get(user) ?? [];
    const known = aclsFromSource(mirror, user);
    let acls = this.#wanted.byUser.get(user) ?? [];
    if (!isFollowing) {
      const replacements = inEffect.filter((acl) => this.#replacesPattern({ user, acl }));
      const tracked = commonAcls(inEffect, [...acls, ...known, ...replacements]);
      acls = isOverLimit ? tracked : [...tracked, ...withoutAcls(acls, tracked)];
    }
    const isCurrent = withoutAcls(known, acls).length === 0 &&
      withoutAcls(acls, known).length === 0 &&
      (!isFollowing || withoutAcls(acls, inEffect).length === 0);
    if (!isCurrent) await metadata.propose({ kind: "mirrorAcls", mirror: name, user, acls });
  }

  /** Whether a local ACL seems to be a part of what the source grants in another form. */
  #replacesPattern({ acl, user }: Grant): boolean {
    if (acl.resource !== "topic") return false;
    const topic = this.#context.metadata.state.topics.get(acl.name);
    const mayBeCopied = acl.isPrefix || topic === undefined || topic.mirror !== undefined;
    return mayBeCopied && this.#rights?.allows(acl, { topic: acl.name, user }) === true;
  }

  /** Yields the ACLs from the source that are in effect, but would no longer be copied. */
  *#withdrawn(): Generator<Grant> {
    const mirrors = this.#mirrors.filter(({ spec }) => spec.copiesAcls);
    for (const [user, inEffect] of this.#context.metadata.state.users.acls) {
      if (this.#rights === null || inEffect.some(isSuperuserAcl)) continue;
      const copied = commonAcls(
        inEffect,
        mirrors.flatMap((mirror) => aclsFromSource(mirror, user)),
      );
      for (const acl of withoutAcls(copied, this.#wanted.byUser.get(user))) yield { user, acl };
    }
  }

  async #exposedBy({ acl, user }: Grant, topics: readonly string[]): Promise<string[]> {
    const exposed: string[] = [];
    await this.#context.clock.scheduler.forEach(coveredTopics(acl, topics), (topic) => {
      if (!this.#rights!.allows(acl, { topic, user })) exposed.push(topic);
    });
    return exposed;
  }

  async #differences(): Promise<Difference[]> {
    const { clock: { scheduler }, metadata } = this.#context;
    const copies = this.#copies;
    const promoted = this.#promoted;
    const differences: Difference[] = [];
    await scheduler.forEach(this.#withdrawn(), async (grant) => {
      const exposed = await this.#exposedBy(grant, copies);
      if (exposed.length === 0 && !grant.acl.isPrefix && this.#replacesPattern(grant)) return;
      differences.push({ ...grant, type: exposed.length > 0 ? "exposes" : "withdrawn" });
    });
    await scheduler.forEach(this.#wanted.byUser, ([user, acls]) => {
      const missing = withoutAcls(acls, metadata.state.users.acls.get(user));
      for (const acl of new Map(missing.map((each) => [aclKeyOf(each), each])).values()) {
        differences.push({
          user,
          acl,
          type: coveredTopics(acl, promoted).length > 0 ? "opensPromoted" : "added",
        });
      }
    });
    return differences;
  }

  #problemsOf(differences: readonly Difference[]): MirrorProblem[] {
    // Patterns come first, because they may keep further topics from being copied.
    const sorted = differences.toSorted((a, b) => Number(b.acl.isPrefix) - Number(a.acl.isPrefix));
    return [...Map.groupBy(sorted, ({ type }) => type)].flatMap(([type, same]) => {
      const { kind, text } = DIFFERENCES[type];
      const problems = same.slice(0, DETAILED_MAX).map((each) => ({
        kind,
        ...listing(text, [textOf(each)]),
        advice: this.#adviceFor(each),
      }));
      if (same.length <= DETAILED_MAX) return problems;
      const rest = listing(text, same.slice(DETAILED_MAX).map(textOf));
      return [...problems, { kind, ...rest, advice: "Use walrus cli grant and walrus cli revoke" }];
    });
  }

  /**
   * Returns the commands with which an operator resolves a difference between the source's ACLs and
   * this cluster's. Revoking an ACL for a prefix affects many topics, so the commands first grant
   * it by name where it must stay. That is on the topics that were already made writable
   * (promoted), and on the copies for which the source still grants it.
   */
  #adviceFor({ acl, type, user }: Difference): string {
    // ⛔ The CLI would take such a name for a prefix.
    if (!acl.isPrefix && acl.name.endsWith("*")) {
      return "Its name is a literal, so change it with kafka-acls.sh";
    }
    if (type === "added" || type === "opensPromoted") {
      return `To apply it, run: ${aclCommandOf("grant", user, acl)}`;
    }
    const revoke = aclCommandOf("revoke", user, acl);
    const promoted = acl.isPrefix ? coveredTopics(acl, this.#promoted) : [];
    const copies = coveredTopics(acl, this.#copies);
    if (promoted.length + copies.length > REPLACEMENTS_MAX) {
      return `Grant narrower patterns for the topics that must stay open, and run: ${revoke}`;
    }
    const grants = [
      ...promoted.map((name) => ({ ...acl, name, isPrefix: false })),
      ...copies.flatMap((topic) => this.#rights!.granted(acl, { topic, user })),
    ].map((each) => aclCommandOf("grant", user, each));
    const condition = type === "exposes"
      ? "To apply that"
      : "Unless a client that has moved needs it";
    return `${condition}, run: ${[...grants, revoke].join(" && ")}`;
  }
}

/** Describes the ACLs that are not copied. */
export function omissionsOf({ omitted }: MirroredAcls): Pick<MirrorProblem, "names" | "text">[] {
  return Array.from(
    omitted,
    ([reason, principals]) => listing(`Some ACLs are not copied, because ${reason}`, principals),
  );
}

function coveredTopics(acl: AclBinding, topics: readonly string[]): string[] {
  return acl.resource === "topic" ? topics.filter((topic) => coversName(acl, topic)) : [];
}

function textOf({ acl, user }: Grant): string {
  return `"${aclsText([acl])}" of ${user}`;
}
