/**
 * A group in the coordinator's memory.
 *
 * @module
 */

import type { Timer } from "../../../world/mod.ts";
import type { ClassicGroup } from "./classic_group.ts";
import type { ConsumerGroup } from "./consumer_group.ts";
import type { GroupKind } from "./described_group.ts";
import { GroupError } from "./group_error.ts";
import type { GroupCharge } from "./group_quotas.ts";
import type { ShareGroup } from "./share_group.ts";

/** A group of any kind. */
export type AnyGroup = ClassicGroup | ConsumerGroup | ShareGroup;
type GroupOf<Kind extends GroupKind> = Extract<AnyGroup, { readonly kind: Kind }>;

/** A group with its memory charge, its writes in flight and its timer. */
export interface LoadedGroup extends GroupCharge {
  readonly group: AnyGroup;
  /**
   * The user whose storage quota pays for the group's state records: the sender of its last
   * request.
   */
  quotaOwner: string;
  /** Wall-clock time at which the group was created or last persisted. */
  savedMs: number;
  /** Number of state records in flight. */
  saveCount: number;
  timer: Timer | null;
  timerMs: number;
}

/** Returns the entry of a group that was just created, restored or converted. */
export function entryOf(group: AnyGroup, charge: GroupCharge & { savedMs: number }): LoadedGroup {
  return {
    group,
    ...charge,
    quotaOwner: charge.owner,
    saveCount: 0,
    timer: null,
    timerMs: Infinity,
  };
}

/** Returns the group if it is of the requested kind. @throws {GroupError} */
export function requireKind<Kind extends GroupKind>(kind: Kind, group: AnyGroup): GroupOf<Kind> {
  if (group.kind === kind) return group as GroupOf<Kind>;
  const text = `${group.id} is a ${group.kind} group: use a different id for a ${kind} group`;
  throw new GroupError(kind === "classic" ? "inconsistentProtocol" : "unknownGroup", text);
}

/** Returns the entry for the conversion of a group to the other protocol. */
export function convertedEntryOf(group: AnyGroup, former: LoadedGroup): LoadedGroup {
  const { memberBytes, owner, quotaOwner, savedMs, wasStored } = former;
  return { ...entryOf(group, { memberBytes, owner, savedMs, wasStored }), quotaOwner };
}
