/**
 * Decides who controls the ACLs that a mirror has copied from its source cluster. ⛔ Only one side
 * controls them at a time (rule MR15 in docs/internals/mirror.md).
 *
 * At first, the source does, and the mirror applies its grants and revocations here. That ends when
 * any topic of that source is *promoted*, that is, made writable in this cluster. From then on,
 * local operators control the ACLs. The mirror only remembers which ones came from the source, so
 * that it can report if the source revokes them.
 *
 * @module
 */

import { suggestCommand } from "../../../world/mod.ts";
import { type AclBinding, aclsText, RejectedError } from "../../common/mod.ts";
import { type AclState, applyMirrorAclsV3, type SourceAcls } from "./mirror_acls_v3.ts";
import type { FormerSource, MirrorInfo } from "./mirror_info.ts";
import type { Change } from "../outcome.ts";
import { commonAcls, withoutAcls } from "../users/users.ts";

/** The first metadata version in which `mirrorAcls` can track ACLs without granting them. */
export const TRACKED_ACLS_FORMAT = 4;
/** Maximum number of sources whose removed mirrors are remembered. */
const FORMER_SOURCES_MAX = 8;

interface MirrorTable {
  readonly formerSources: Map<string, FormerSource>;
  readonly mirrors: ReadonlyMap<string, MirrorInfo>;
}

/**
 * Returns the mirrors of one source cluster. Each team may have its own, but all share the source's
 * ACLs.
 */
export function mirrorsOfSource({ mirrors }: MirrorTable, clusterId: string): MirrorInfo[] {
  return mirrors.values().filter((mirror) => mirror.clusterId === clusterId).toArray();
}

/** Whether no topic of this source is promoted, so that it still owns the copied ACLs. */
export function sourceOwnsAcls(state: MirrorTable, clusterId: string): boolean {
  return !state.formerSources.get(clusterId)?.promoted.length &&
    mirrorsOfSource(state, clusterId).every(({ promoted }) => promoted.size === 0);
}

/**
 * Returns a user's ACLs that are known to come from the mirror's source. They need not be in
 * effect.
 */
export function aclsFromSource({ acls, trackedAcls }: MirrorInfo, user: string): AclBinding[] {
  return [...acls.get(user) ?? [], ...withoutAcls(trackedAcls?.get(user), acls.get(user))];
}

/**
 * @throws {RejectedError} if a mirror would undo an operator's change, now or at a later revocation
 * in the source.
 */
export function requireLocalAcls(
  state: MirrorTable,
  { add, remove, user }: {
    user: string;
    add: readonly AclBinding[];
    remove: readonly AclBinding[];
  },
): void {
  for (const mirror of state.mirrors.values()) {
    const { clusterId, isPromoted, spec: { copiesAcls, name } } = mirror;
    if (!copiesAcls || isPromoted || !sourceOwnsAcls(state, clusterId)) continue;
    const owned = commonAcls(remove, aclsFromSource(mirror, user))[0] ??
      commonAcls(add, mirror.acls.get(user))[0];
    if (owned === undefined) continue;
    const acl = aclsText([owned]);
    throw new RejectedError(
      `nothing was changed, because the mirror ${name} copies "${acl}" of ${user} until its first promotion: ` +
        `change it in the source, or make all ACLs local with ` +
        suggestCommand("walrus cli mirror start", [{ "--name": name, "--no-acls": true }]),
    );
  }
}

/**
 * Records a mirror that is being removed. Teams may move one after another, each with a new mirror.
 */
export function rememberMirror(
  state: AclState & MirrorTable,
  { copies, mirror }: { copies: readonly string[]; mirror: MirrorInfo },
): void {
  if (state.format < TRACKED_ACLS_FORMAT) return;
  const { formerSources, users } = state;
  const { clusterId } = mirror;
  const { acls, promoted }: FormerSource = formerSources.get(clusterId) ??
    { acls: new Map(), promoted: [] };
  const isFollowing = sourceOwnsAcls(state, clusterId);
  for (const [user, inEffect] of mirror.spec.copiesAcls ? users.acls : []) {
    const own = isFollowing ? mirror.acls.get(user) ?? [] : aclsFromSource(mirror, user);
    const copied = commonAcls(inEffect, [...acls.get(user) ?? [], ...own]);
    if (copied.length > 0) acls.set(user, copied);
  }
  formerSources.delete(clusterId);
  formerSources.set(clusterId, {
    acls,
    promoted: [...new Set([...promoted, ...mirror.promoted.keys(), ...copies])],
  });
  if (formerSources.size > FORMER_SOURCES_MAX) {
    formerSources.delete(formerSources.keys().next().value!);
  }
}

/**
 * Hands the ACLs that removed mirrors had copied from a source cluster to a current mirror of that
 * source, which then manages them.
 *
 * A source loses control of its ACLs once one of its topics is *promoted* (made writable here). So
 * this also forgets the promoted topics that have since been deleted, as after a trial migration.
 */
export function inheritAcls(state: AclState & MirrorTable, clusterId: string): void {
  const former = state.formerSources.get(clusterId);
  if (former === undefined) return;
  const promoted = former.promoted.filter((name) => state.topics.has(name));
  state.formerSources.set(clusterId, { ...former, promoted });
  const heir = mirrorsOfSource(state, clusterId).find(({ spec }) => spec.copiesAcls);
  if (heir === undefined) return;
  for (const [user, acls] of former.acls) {
    heir.acls.set(
      user,
      commonAcls(state.users.acls.get(user), [...heir.acls.get(user) ?? [], ...acls]),
    );
  }
  former.acls.clear();
}

/** Applies `mirrorAcls`. Returns the rejection reason, or `null`. */
export function applyMirrorAcls(
  state: AclState & MirrorTable,
  command: SourceAcls,
  changes: Change[],
): string | null {
  if (state.format < TRACKED_ACLS_FORMAT) return applyMirrorAclsV3(state, command, changes);
  const { acls, mirror, user } = command;
  let add: AclBinding[] = [];
  if (!mirror.isPromoted && sourceOwnsAcls(state, mirror.clusterId)) {
    const remove = mirror.acls.get(user) ?? [];
    // An ACL that an operator has granted first outlasts the source's.
    add = withoutAcls(acls, withoutAcls(state.users.acls.get(user), remove));
    const problem = state.users.apply({ kind: "alterAcls", user, add, remove }, changes);
    if (problem !== null) return problem;
  }
  mirror.trackedAcls ??= new Map();
  for (
    const [byUser, own] of [
      [mirror.acls, add],
      [mirror.trackedAcls, withoutAcls(acls, add)],
    ] as const
  ) {
    if (own.length > 0) byUser.set(user, own);
    else byUser.delete(user);
  }
  return null;
}
