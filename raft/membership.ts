/**
 * The members of a group, as a value, and how they change (thesis §4.2.1, §4.3).
 *
 * A change of voters uses a joint configuration, in which every decision needs a majority of the old voters and a
 * majority of the new ones. A change of learners does not affect majorities, so it takes only one step. A configuration
 * applies as soon as it is in a node's log, committed or not (§4.1), and until its entry is truncated.
 *
 * Configuration entries, snapshot markers and snapshot messages contain it in this form:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 + 4 v | count of voters, and their node ids, ascending |
 * | 4 + 4 o | the same for outgoing voters; none: it is not joint |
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

/** More voters make majorities slower, not safer (spec/DESIGN.md §7). */
export const MAX_VOTERS = 7;
/** Limit for voters and learners in one group. */
export const MAX_MEMBERS = 1024;

/** The members of a group. Lists are ascending, without duplicates. */
export interface Configuration {
  /** Nodes whose majority decides. */
  readonly voters: readonly number[];
  /** The old voters during a joint change, otherwise empty. */
  readonly votersOutgoing: readonly number[];
  /** Nodes that get all entries, but don't count in majorities. A demoted voter counts while it is outgoing. */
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

/** No members. A new node that was not added to a group yet has this configuration. */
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
 * Returns the first configuration of a change: a joint one if voters change, the final one if only learners do. Returns
 * a string if the change is not possible, which says why. membership_change.ts decides whether one is allowed at this time.
 */
export function enterChange(
  config: Configuration,
  change: MembershipChange,
): Configuration | string {
  const voters = new Set(config.voters);
  const learners = new Set(config.learners);
  for (const id of change.addLearners ?? []) {
    if (!isNodeId(id)) return `${id} is not a node id (1 to 4294967295)`;
    if (voters.has(id) || learners.has(id)) return `node ${id} is a member already`;
    learners.add(id);
  }
  for (const id of change.promote ?? []) {
    if (!learners.delete(id)) return `node ${id} is not a learner, so it can't become a voter`;
    voters.add(id);
  }
  for (const id of change.demote ?? []) {
    if (!voters.delete(id)) return `node ${id} is not a voter, so it can't become a learner`;
    learners.add(id);
  }
  for (const id of change.remove ?? []) {
    if (!voters.delete(id) && !learners.delete(id)) return `node ${id} is not a member`;
  }
  if (voters.size === 0) return "the last voter can't be removed";
  if (voters.size > MAX_VOTERS) return `a group has at most ${MAX_VOTERS} voters`;
  if (voters.size + learners.size > MAX_MEMBERS) {
    return `a group has at most ${MAX_MEMBERS} members`;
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

/** The configuration that ends a joint one. */
export function leaveJoint(config: Configuration): Configuration {
  return { voters: config.voters, votersOutgoing: [], learners: config.learners };
}

const IDS: Field<readonly number[]> = mapped(list(u32), {
  from: (ids: readonly number[]) => [...ids],
  to(ids) {
    if (ids.every((id, i) => id > (ids[i - 1] ?? 0))) return ids;
    throw new MalformedError("configuration with ids that are zero or not ascending");
  },
});

/** A configuration on disk and on the wire. */
export const CONFIGURATION: Field<Configuration> = mapped(
  struct<Configuration>({ voters: IDS, votersOutgoing: IDS, learners: IDS }),
  {
    from: (config: Configuration) => config,
    to(config) {
      if (members(config).length > 2 * MAX_MEMBERS) {
        throw new MalformedError("configuration with too many members");
      }
      if (config.learners.some((id) => config.voters.includes(id))) {
        throw new MalformedError("configuration with a node that is both voter and learner");
      }
      return config;
    },
  },
);

/** Node ids are u32 numbers from 1 on. On the wire and on disk, 0 means "no node". */
export function isNodeId(id: number): boolean {
  return Number.isInteger(id) && id >= 1 && id <= 0xffff_ffff;
}

function ascending(ids: Iterable<number>): number[] {
  return [...ids].sort((a, b) => a - b);
}

/** A configuration and the index of its entry. */
interface Place {
  readonly index: number;
  readonly config: Configuration;
}

/**
 * The configurations in a log. The last one applies, committed or not (thesis §4.1). Older ones are kept while a
 * truncation may restore them, or a snapshot may need them.
 */
export class ConfigHistory {
  /** Ascending. The first one comes from the snapshot. */
  #places: Place[];

  constructor(base: Place, entries: readonly Entry[]) {
    this.#places = [base];
    for (const entry of entries) this.onAppend(entry);
  }

  /** The configuration that applies now. */
  get current(): Configuration {
    return this.#places[this.#places.length - 1]!.config;
  }
  /** The index of its entry. */
  get index(): number {
    return this.#places[this.#places.length - 1]!.index;
  }

  /** The configuration that applied at `index`. */
  at(index: number): Configuration {
    for (let i = this.#places.length - 1; i >= 0; i--) {
      if (this.#places[i]!.index <= index) return this.#places[i]!.config;
    }
    assert(false, `the configuration at entry ${index} is still known`);
  }

  /** The configuration that applied at `index`, and all later ones. */
  since(index: number): Configuration[] {
    return this.#places
      .filter((_, i) => i === this.#places.length - 1 || this.#places[i + 1]!.index > index)
      .map(({ config }) => config);
  }

  /** Returns whether the configuration has changed. */
  onAppend(entry: Entry): boolean {
    if (entry.kind !== "config" || entry.index <= this.index) return false;
    this.#places.push({ index: entry.index, config: decodeConfiguration(entry.data) });
    return true;
  }

  /** Returns whether an older configuration applies again. */
  onTruncate(fromIndex: number): boolean {
    const before = this.#places.length;
    while (this.#places.length > 1 && this.index >= fromIndex) this.#places.pop();
    return this.#places.length < before;
  }

  /** Drops all configurations before the one that applied at `index`. */
  onCompact(index: number): void {
    while (this.#places.length > 1 && this.#places[1]!.index <= index) this.#places.shift();
  }

  onReset(base: Place): void {
    this.#places = [base];
  }
}

/** The data of a configuration entry. */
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
