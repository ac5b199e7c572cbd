/**
 * Group configurations and the transitions between them (thesis §4.2.1, §4.3).
 *
 * A change of voters uses a joint configuration, in which every decision needs a majority of the
 * old voters and a majority of the new ones. A change of learners does not affect majorities, so it
 * takes only one step. A configuration applies as soon as it is in a node's log, committed or not
 * (§4.1), and until its entry is truncated.
 *
 * Configuration entries, snapshot markers and snapshot messages encode a configuration as follows:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 + 4 v | count of voters, and their node ids, ascending |
 * | 4 + 4 o | the same for outgoing voters; empty unless the configuration is joint |
 * | 4 + 4 l | the same for learners |
 *
 * @module
 */

import {
  assert,
  ByteReader,
  encodeField,
  type Field,
  list,
  MalformedError,
  mapped,
  struct,
  u32,
} from "../world/mod.ts";
import type { Entry } from "./entry.ts";

/**
 * Maximum number of voters. More would slow down commits without adding safety
 * (docs/internals/metadata.md).
 */
export const MAX_VOTERS = 7;
/** Maximum number of voters and learners in one group. */
export const MAX_MEMBERS = 1024;

/** The members of a group. Lists are ascending, without duplicates. */
export interface Configuration {
  /** Nodes that count toward the quorum. */
  readonly voters: readonly number[];
  /** The old voters during a joint change, otherwise empty. */
  readonly votersOutgoing: readonly number[];
  /**
   * Nodes that receive all entries but do not vote. A demoted voter still votes while it is in
   * `votersOutgoing`.
   */
  readonly learners: readonly number[];
}

/** A requested change. No node may be in two lists. */
export interface MembershipChange {
  /** New nodes, which start as learners. */
  readonly addLearners?: readonly number[];
  /** Learners that become voters. */
  readonly promote?: readonly number[];
  /** Voters that become learners. */
  readonly demote?: readonly number[];
  /** Voters or learners to remove. */
  readonly remove?: readonly number[];
}

/** The configuration of a node that has not been added to a group yet. */
export const EMPTY_CONFIGURATION: Configuration = { voters: [], votersOutgoing: [], learners: [] };

/** A configuration with only these voters. */
export function configurationOf(voters: readonly number[]): Configuration {
  return { voters: ascending(voters), votersOutgoing: [], learners: [] };
}

export function isJoint(config: Configuration): boolean {
  return config.votersOutgoing.length > 0;
}

/** Whether the node is a voter, in either half of a joint configuration. */
export function isVoter(config: Configuration, id: number): boolean {
  return config.voters.includes(id) || config.votersOutgoing.includes(id);
}

/** Whether the node is a voter or a learner. */
export function isMember(config: Configuration, id: number): boolean {
  return isVoter(config, id) || config.learners.includes(id);
}

/** All voters and learners, ascending. */
export function members(config: Configuration): number[] {
  return ascending([
    ...new Set([...config.voters, ...config.votersOutgoing, ...config.learners]),
  ]);
}

/**
 * Returns the first configuration of a change: the joint one if voters change, otherwise the final
 * one. Returns an error message if the change is invalid. membership_change.ts decides whether a
 * change may start now.
 */
export function enterChange(
  config: Configuration,
  change: MembershipChange,
): Configuration | string {
  const voters = new Set(config.voters);
  const learners = new Set(config.learners);
  for (const id of change.addLearners ?? []) {
    if (!isNodeId(id)) return `invalid node id ${id}: expected 1 to 4294967295`;
    if (voters.has(id) || learners.has(id)) return `node ${id} is already a member`;
    learners.add(id);
  }
  for (const id of change.promote ?? []) {
    if (!learners.delete(id)) return `cannot promote node ${id}: it is not a learner`;
    voters.add(id);
  }
  for (const id of change.demote ?? []) {
    if (!voters.delete(id)) return `cannot demote node ${id}: it is not a voter`;
    learners.add(id);
  }
  for (const id of change.remove ?? []) {
    if (!voters.delete(id) && !learners.delete(id)) return `node ${id} is not a member`;
  }
  if (voters.size === 0) return "cannot remove the last voter";
  if (voters.size > MAX_VOTERS) return `a group can have at most ${MAX_VOTERS} voters`;
  if (voters.size + learners.size > MAX_MEMBERS) {
    return `a group can have at most ${MAX_MEMBERS} members`;
  }
  const next = ascending(voters);
  const votersChange = next.length !== config.voters.length ||
    next.some((id, i) => id !== config.voters[i]);
  return {
    voters: next,
    votersOutgoing: votersChange ? config.voters : [],
    learners: ascending(learners),
  };
}

/** Returns the final configuration that follows a joint one. */
export function leaveJoint(config: Configuration): Configuration {
  return { voters: config.voters, votersOutgoing: [], learners: config.learners };
}

const IDS: Field<readonly number[]> = mapped(list(u32), {
  from: (ids: readonly number[]) => [...ids],
  to(ids) {
    if (ids.every((id, i) => id > (ids[i - 1] ?? 0))) return ids;
    throw new MalformedError(`invalid configuration: node ids ${ids} are not ascending from 1`);
  },
});

/** Codec for a configuration, on disk and on the wire. */
export const CONFIGURATION: Field<Configuration> = mapped(
  struct<Configuration>({ voters: IDS, votersOutgoing: IDS, learners: IDS }),
  {
    from: (config: Configuration) => config,
    to(config) {
      if (members(config).length > 2 * MAX_MEMBERS) {
        throw new MalformedError(`configuration exceeds the limit of ${2 * MAX_MEMBERS} members`);
      }
      if (config.learners.some((id) => config.voters.includes(id))) {
        throw new MalformedError("configuration lists a node as both voter and learner");
      }
      return config;
    },
  },
);

/** Whether `id` is a nonzero u32. On the wire and on disk, 0 means "no node". */
export function isNodeId(id: number): boolean {
  return Number.isInteger(id) && id >= 1 && id <= 0xffff_ffff;
}

function ascending(ids: Iterable<number>): number[] {
  return [...ids].sort((a, b) => a - b);
}

/** A configuration and the index of its entry. */
interface ConfigEntry {
  readonly index: number;
  readonly config: Configuration;
}

/**
 * Tracks the configurations in the log. The latest one applies, committed or not (thesis §4.1).
 * Older ones are retained while a truncation could restore them or a snapshot could need them.
 */
export class ConfigHistory {
  /** Ordered by index. The first one comes from the snapshot. */
  #configEntries: ConfigEntry[];

  constructor(base: ConfigEntry, entries: readonly Entry[]) {
    this.#configEntries = [base];
    for (const entry of entries) this.onAppend(entry);
  }

  /** The active configuration. */
  get current(): Configuration {
    return this.#configEntries.at(-1)!.config;
  }
  /** The index of the active configuration's entry. */
  get index(): number {
    return this.#configEntries.at(-1)!.index;
  }

  /** The configuration that applied at `index`. */
  at(index: number): Configuration {
    const found = this.#configEntries.findLast((entry) => entry.index <= index);
    assert(found !== undefined, `the configuration at entry ${index} is retained`);
    return found.config;
  }

  /** The configuration that applied at `index`, and all later ones. */
  since(index: number): Configuration[] {
    return this.#configEntries
      .filter((_, i, all) => (all[i + 1]?.index ?? Infinity) > index)
      .map(({ config }) => config);
  }

  /** Returns whether the configuration has changed. */
  onAppend(entry: Entry): boolean {
    if (entry.kind !== "config" || entry.index <= this.index) return false;
    this.#configEntries.push({ index: entry.index, config: decodeConfiguration(entry.data) });
    return true;
  }

  /** Returns whether an older configuration applies again. */
  onTruncate(fromIndex: number): boolean {
    const before = this.#configEntries.length;
    while (this.#configEntries.length > 1 && this.index >= fromIndex) this.#configEntries.pop();
    return this.#configEntries.length < before;
  }

  /** Drops all configurations before the one that applied at `index`. */
  onCompact(index: number): void {
    while (this.#configEntries.length > 1 && this.#configEntries[1]!.index <= index) {
      this.#configEntries.shift();
    }
  }

  onReset(base: ConfigEntry): void {
    this.#configEntries = [base];
  }
}

/** Encodes the data of a configuration entry. */
export function encodeConfiguration(config: Configuration): Uint8Array {
  return encodeField(CONFIGURATION, config);
}

/** @throws {MalformedError} */
export function decodeConfiguration(data: Uint8Array): Configuration {
  const reader = new ByteReader(data);
  const config = CONFIGURATION.read(reader);
  reader.end();
  return config;
}
