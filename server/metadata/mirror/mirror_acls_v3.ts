/**
 * The effects of `mirrorAcls` and `promoteTopics` on ACLs up to metadata version 3. A conversion or
 * a restore replays such commands, and must compute the same state, so this code must not
 * change. `mirror_acls.ts` has the current rules.
 *
 * @module
 */

import { type AclBinding, EVERYONE, EXACT_ACLS_FORMAT } from "../../common/mod.ts";
import type { MirrorInfo } from "./mirror_info.ts";
import type { TopicInfo } from "../partition_info.ts";
import { aclKeyOf, type UserTable, withoutAcls } from "../users/users.ts";
import type { Change } from "../outcome.ts";

export interface AclState {
  readonly format: number;
  readonly topics: ReadonlyMap<string, TopicInfo>;
  readonly users: UserTable;
}

/** The ACLs that a mirror's source has for a user. */
export interface SourceAcls {
  readonly acls: readonly AclBinding[];
  readonly mirror: MirrorInfo;
  readonly user: string;
}

/** Makes the ACLs of the promoted topics with these names local. */
export function promoteAcls(
  { users }: AclState,
  { mirror, names }: { mirror: MirrorInfo; names: readonly string[] },
): void {
  const coversPromoted = coverageOf(names);
  const isForClients = (acl: AclBinding) =>
    coversPromoted(acl) && ["read", "write", "all"].includes(acl.operation);
  const isForEveryone = users.acls.get(EVERYONE)?.some(isForClients);
  const isForAnyone = users.acls.values().some((acls) => acls.some(isForClients));
  for (const [user, acls] of users.acls) {
    const hasMoved = user === EVERYONE ? isForAnyone : isForEveryone || acls.some(isForClients);
    const moved = acls.filter((acl) => acl.resource === "topic" ? coversPromoted(acl) : hasMoved);
    if (moved.length === 0) continue;
    const earlier = withoutAcls(mirror.trackedAcls?.get(user), moved);
    mirror.trackedAcls ??= new Map();
    mirror.trackedAcls.set(user, [...earlier, ...moved]);
    // A prefix may cover a topic that is mirrored later, so its revocation decides what remains.
    const local = moved.filter((acl) => acl.resource !== "topic" || !acl.isPrefix);
    const owned = withoutAcls(mirror.acls.get(user), local);
    if (owned.length > 0) mirror.acls.set(user, owned);
    else mirror.acls.delete(user);
  }
}

/** Applies `mirrorAcls`. Returns the rejection reason, or `null`. */
export function applyMirrorAclsV3(
  state: AclState,
  { acls, mirror, user }: SourceAcls,
  changes: Change[],
): string | null {
  if (mirror.isPromoted) return null;
  const { users } = state;
  const remove = mirror.acls.get(user) ?? [];
  const others = new Set(users.acls.get(user)?.map(aclKeyOf)).difference(
    new Set(remove.map(aclKeyOf)),
  );
  const { kept, patterns } = narrowedAclsOf(state, { acls, mirror, user });
  const add = followedAclsOf(state, { acls, mirror, user }).filter((acl) =>
    !others.has(aclKeyOf(acl))
  );
  const problem = users.apply(
    { kind: "alterAcls", user, add: [...add, ...kept], remove },
    changes,
  );
  if (problem !== null) return problem;
  followAgain({ acls: patterns, mirror, user });
  if (add.length > 0) mirror.acls.set(user, add);
  else mirror.acls.delete(user);
  return null;
}

/** Returns the source's ACLs that the mirror still follows. */
function followedAclsOf(
  { format, users }: AclState,
  { acls, mirror, user }: SourceAcls,
): readonly AclBinding[] {
  if (format < EXACT_ACLS_FORMAT) return acls;
  const revoked = withoutAcls(mirror.trackedAcls?.get(user), users.acls.get(user));
  return withoutAcls(acls, revoked).filter(({ isPrefix, name, resource }) =>
    resource !== "topic" || isPrefix || !mirror.promoted.has(name)
  );
}

/**
 * Returns the ACLs that keep the access to promoted topics, for the patterns that the source has
 * revoked.
 */
function narrowedAclsOf(
  { topics, users }: AclState,
  { acls, mirror, user }: SourceAcls,
): { patterns: AclBinding[]; kept: AclBinding[] } {
  const inEffect = keysOf(mirror.trackedAcls?.get(user)).intersection(
    keysOf(users.acls.get(user)),
  );
  const revoked = withoutAcls(mirror.acls.get(user), acls).filter((acl) =>
    inEffect.has(aclKeyOf(acl))
  );
  if (revoked.length === 0) return { patterns: [], kept: [] };
  const copies = topics.values().filter((topic) => topic.mirror?.name === mirror.spec.name);
  const patterns = revoked.filter(coverageOf(copies.map(({ name }) => name).toArray()));
  const literals = patterns.flatMap((acl) =>
    [...mirror.promoted.keys()].filter((name) => name.startsWith(acl.name) && topics.has(name))
      .map((name) => ({ ...acl, name, isPrefix: false }))
  );
  return { patterns, kept: [...withoutAcls(revoked, patterns), ...literals] };
}

/** Lets the source grant these narrowed patterns again. */
function followAgain({ acls, mirror: { trackedAcls }, user }: SourceAcls): void {
  if (acls.length > 0) trackedAcls?.set(user, withoutAcls(trackedAcls.get(user), acls));
}

/**
 * Returns a check whether an ACL covers any of the topics. It reads the names once for each prefix
 * length.
 */
function coverageOf(names: readonly string[]): (acl: AclBinding) => boolean {
  const byLength = new Map<number, Set<string>>();
  const prefixesOf = (length: number) => new Set(names.map((name) => name.slice(0, length)));
  return ({ isPrefix, name, resource }) =>
    resource === "topic" &&
    byLength.getOrInsertComputed(isPrefix ? name.length : Infinity, prefixesOf).has(name);
}

function keysOf(acls: readonly AclBinding[] = []): Set<string> {
  return new Set(acls.map(aclKeyOf));
}
