/**
 * ⛔ MR15. Each copied ACL has one owner: the source until the first promotion of any of its topics, and this cluster
 * from then on. A mirror then only tracks which ACLs came from the source, so that it can report their withdrawal.
 *
 * @module
 */

import { type AclBinding, aclsText, RejectedError } from "../common/mod.ts";
import { type AclState, applyMirrorAclsV3, type SourceAcls } from "./mirror_acls_v3.ts";
import type { MirrorInfo } from "./mirror_info.ts";
import type { Change } from "./outcome.ts";
import { commonAcls, withoutAcls } from "./users.ts";

/** The first metadata version in which `mirrorAcls` can track ACLs without granting them. */
export const TRACKED_ACLS_FORMAT = 4;

interface MirrorTable {
  readonly mirrors: ReadonlyMap<string, MirrorInfo>;
}

/** Returns the mirrors of one source cluster. Each team may have its own, but all share the source's ACLs. */
export function mirrorsOfSource({ mirrors }: MirrorTable, clusterId: string): MirrorInfo[] {
  return mirrors.values().filter((mirror) => mirror.clusterId === clusterId).toArray();
}

/** Whether no topic of this source is promoted, so that it still owns the copied ACLs. */
export function sourceOwnsAcls(state: MirrorTable, clusterId: string): boolean {
  return mirrorsOfSource(state, clusterId).every(({ promoted }) => promoted.size === 0);
}

/** Returns a user's ACLs that are known to come from the mirror's source. They need not be in effect. */
export function aclsFromSource({ acls, trackedAcls }: MirrorInfo, user: string): AclBinding[] {
  return [...acls.get(user) ?? [], ...withoutAcls(trackedAcls?.get(user), acls.get(user))];
}

/** @throws {RejectedError} if a mirror would undo an operator's change, now or at a later revocation in the source. */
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
    throw new RejectedError(
      `nothing was changed, because the mirror ${name} copies "${
        aclsText([owned])
      }" of ${user} until its first promotion: ` +
        `change it in the source, or make all ACLs local with walrus cli mirror start --name ${name} --no-acls`,
    );
  }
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
    const [byUser, own] of [[mirror.acls, add], [
      mirror.trackedAcls,
      withoutAcls(acls, add),
    ]] as const
  ) {
    if (own.length > 0) byUser.set(user, own);
    else byUser.delete(user);
  }
  return null;
}
