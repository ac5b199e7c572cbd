/**
 * Makes the ACLs of promoted topics local, so that a team that has moved can remove its rights in the source. It needs
 * metadata version 3.
 *
 * | ACL | When the source revokes it |
 * | --- | --- |
 * | covers promoted topics, and no mirrored one | it remains |
 * | covers both | ⛔ MR10: it is replaced with one ACL for each promoted topic |
 * | is not for a topic, and its principal reads or writes a promoted topic | it remains |
 *
 * The mirror never grants such an ACL again after an operator has revoked it.
 *
 * @module
 */

import { type AclBinding, EVERYONE, EXACT_ACLS_FORMAT } from "../common/mod.ts";
import type { MirrorInfo } from "./mirror_info.ts";
import type { TopicInfo } from "./partition_info.ts";
import { aclKeyOf, type UserTable } from "./users.ts";

interface State {
  readonly format: number;
  readonly topics: ReadonlyMap<string, TopicInfo>;
  readonly users: UserTable;
}

/** The ACLs that a mirror's source has for a user. */
interface SourceAcls {
  readonly acls: readonly AclBinding[];
  readonly mirror: MirrorInfo;
  readonly user: string;
}

/** Makes the ACLs of the promoted topics with these names local. */
export function promoteAcls(
  { format, users }: State,
  { mirror, names }: { mirror: MirrorInfo; names: readonly string[] },
): void {
  if (format < EXACT_ACLS_FORMAT) return;
  const coversPromoted = coverageOf(names);
  const isForClients = (acl: AclBinding) =>
    coversPromoted(acl) && ["read", "write", "all"].includes(acl.operation);
  const isForEveryone = users.acls.get(EVERYONE)?.some(isForClients);
  const isForAnyone = users.acls.values().some((acls) => acls.some(isForClients));
  for (const [user, acls] of users.acls) {
    const hasMoved = user === EVERYONE ? isForAnyone : isForEveryone || acls.some(isForClients);
    const moved = acls.filter((acl) => acl.resource === "topic" ? coversPromoted(acl) : hasMoved);
    if (moved.length === 0) continue;
    const earlier = without(mirror.promotedAcls?.get(user), moved);
    mirror.promotedAcls ??= new Map();
    mirror.promotedAcls.set(user, [...earlier, ...moved]);
    // A prefix may cover a topic that is mirrored later, so its revocation decides what remains.
    const local = moved.filter((acl) => acl.resource !== "topic" || !acl.isPrefix);
    const owned = without(mirror.acls.get(user), local);
    if (owned.length > 0) mirror.acls.set(user, owned);
    else mirror.acls.delete(user);
  }
}

/** Returns the source's ACLs that the mirror still follows. */
export function followedAclsOf(
  { format, users }: State,
  { acls, mirror, user }: SourceAcls,
): readonly AclBinding[] {
  if (format < EXACT_ACLS_FORMAT) return acls;
  const revoked = without(mirror.promotedAcls?.get(user), users.acls.get(user));
  return without(acls, revoked).filter(({ isPrefix, name, resource }) =>
    resource !== "topic" || isPrefix || !mirror.promoted.has(name)
  );
}

/** Returns the ACLs that keep the access to promoted topics, for the patterns that the source has revoked. */
export function narrowedAclsOf(
  { topics, users }: State,
  { acls, mirror, user }: SourceAcls,
): { patterns: AclBinding[]; kept: AclBinding[] } {
  const inEffect = keysOf(mirror.promotedAcls?.get(user)).intersection(
    keysOf(users.acls.get(user)),
  );
  const revoked = without(mirror.acls.get(user), acls).filter((acl) => inEffect.has(aclKeyOf(acl)));
  if (revoked.length === 0) return { patterns: [], kept: [] };
  const copies = topics.values().filter((topic) => topic.mirror?.name === mirror.spec.name);
  const patterns = revoked.filter(coverageOf(copies.map(({ name }) => name).toArray()));
  const literals = patterns.flatMap((acl) =>
    [...mirror.promoted.keys()].filter((name) => name.startsWith(acl.name) && topics.has(name))
      .map((name) => ({ ...acl, name, isPrefix: false }))
  );
  return { patterns, kept: [...without(revoked, patterns), ...literals] };
}

/** Lets the source grant these narrowed patterns again. */
export function followAgain({ acls, mirror: { promotedAcls }, user }: SourceAcls): void {
  if (acls.length > 0) promotedAcls?.set(user, without(promotedAcls.get(user), acls));
}

/** Returns a check whether an ACL covers any of the topics. It reads the names once for each prefix length. */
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

function without(
  acls: readonly AclBinding[] = [],
  others: readonly AclBinding[] = [],
): AclBinding[] {
  const keys = keysOf(others);
  return acls.filter((acl) => !keys.has(aclKeyOf(acl)));
}
