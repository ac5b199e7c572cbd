/**
 * The cluster's topics, as groups subscribe to them: by name, or by a regular expression.
 *
 * ⛔ A client's regular expression can't hold up the node. RE2 takes time in proportion to the text and the expression,
 * whose size has a bound. It matches each name once, and after some milliseconds it is others' turn. Only the names that
 * match are remembered for each expression: there may be 1,000 expressions and 100,000 topics.
 *
 * @module
 */

import { RE2JS } from "re2js";
import type { Clock } from "../../../world/mod.ts";
import {
  isInternal,
  type PartitionInfo,
  partitionName,
  type TopicInfo,
} from "../../metadata/mod.ts";
import { Shares } from "../../quotas/mod.ts";
import type { Metrics } from "../../metrics/mod.ts";
import {
  parsePartitionId,
  type PartitionId,
  partitionId,
  type SubscribedTopic,
} from "./assignor.ts";
import type { GroupTopics } from "./consumer_group.ts";
import { GroupError } from "./group_error.ts";

/**
 * Instructions of a compiled expression: about one for each character. The worst one of this size takes a tenth of a
 * second for its first name.
 */
const PATTERN_SIZE_MAX = 500;
/**
 * Bound for {@link workFor}. ⛔ RE2 only says how large an expression is after it was compiled, and `(…){1000}` takes
 * seconds.
 */
const PATTERN_WORK_MAX = 5000;
/** What a class such as `\pL` costs in characters: it has hundreds of ranges. */
const CLASS_CHARS = 100;
/** Expressions in use on one node. Each is part of the share of the user that named it first. */
const PATTERNS_MAX = 1000;
/** An expression without a member can be dropped after so long, milliseconds. */
const UNUSED_MS = 10 * 60_000;

/** Where the topics come from. */
export interface TopicSource {
  readonly state: { readonly topics: ReadonlyMap<string, TopicInfo> };
  /** Grows whenever topics or partitions are created or deleted. */
  readonly topicsVersion: number;
}

interface Pattern {
  readonly regex: RE2JS;
  readonly owner: string;
  /** `null`: they aren't known yet. */
  matching: readonly string[] | null;
  /** Names up to this number were looked at. */
  lastNumber: number;
  version: number;
  usedMs: number;
}

/** One per coordinator. */
export class TopicCatalog implements GroupTopics {
  readonly #source: TopicSource;
  readonly #idOf: (topic: TopicInfo) => string;
  readonly #clock: Clock;
  readonly #patterns: Map<string, Pattern> = new Map();
  readonly #shares = new Shares(PATTERNS_MAX);
  /** The names of topics by their ids. */
  #names: { version: number; names: ReadonlyMap<string, string> } = {
    version: -1,
    names: new Map(),
  };
  /** Topics get numbers when they are first seen here. So they are in their order. */
  readonly #numbers: Map<string, number> = new Map();
  #numberedVersion = -1;
  #lastNumber = 0;
  /** How often the matches of an expression have changed. */
  #changes = 0;
  readonly metrics: Metrics = [
    {
      limit: "subscription_patterns",
      what: "regular expressions in subscriptions",
      advice:
        "At the limit consumers can't subscribe by a new one. Name the topics, or let groups use the same expression",
      max: PATTERNS_MAX,
      use: () => {
        const sinceMs = this.#clock.nowMs() - UNUSED_MS;
        return {
          used: [...this.#patterns.values()].filter(({ usedMs }) => usedMs >= sinceMs).length,
        };
      },
    },
  ];

  constructor(
    { clock, idOf, source }: {
      source: TopicSource;
      idOf: (topic: TopicInfo) => string;
      clock: Clock;
    },
  ) {
    this.#source = source;
    this.#idOf = idOf;
    this.#clock = clock;
  }

  get version(): number {
    return this.#source.topicsVersion + this.#changes;
  }

  find(name: string): SubscribedTopic | undefined {
    const topic = this.#source.state.topics.get(name);
    if (topic === undefined || isInternal(name)) return undefined;
    return { id: this.#idOf(topic), name, partitions: topic.partitions.length };
  }

  /** The id of a partition, as groups use it. */
  idOf({ index, topic }: PartitionInfo): PartitionId {
    return partitionId(this.#idOf(topic), index);
  }

  /** The name of a partition; `null`: its topic was deleted. */
  nameOf(partition: PartitionId): string | null {
    const { state, topicsVersion: version } = this.#source;
    if (this.#names.version !== version) {
      const names = new Map(
        [...state.topics.values()].map((topic) => [this.#idOf(topic), topic.name]),
      );
      this.#names = { version, names };
    }
    const { index, topicId } = parsePartitionId(partition);
    const topic = this.#names.names.get(topicId);
    return topic === undefined ? null : partitionName(topic, index);
  }

  /** As of the last {@link prepare}; `null`: there was none. */
  matching(pattern: string): readonly string[] | null {
    return this.#patterns.get(pattern)?.matching ?? null;
  }

  /**
   * Brings the matches of these expressions up to date. Returns nothing if they are.
   *
   * @param caller The user that asks. Default: nobody.
   * @throws {GroupError} if one is wrong or too large, or the caller's share is full.
   */
  prepare(patterns: Iterable<string>, caller: string = ""): Promise<void> | undefined {
    const outdated: Pattern[] = [];
    for (const text of patterns) {
      const pattern = this.#patterns.get(text) ?? this.#add(text, caller);
      pattern.usedMs = this.#clock.nowMs();
      if (pattern.version !== this.#source.topicsVersion) outdated.push(pattern);
    }
    return outdated.length === 0 ? undefined : this.#match(outdated);
  }

  #add(text: string, owner: string): Pattern {
    const shares = this.#shares;
    if (shares.capacityFor(owner) < 1) this.#dropUnused();
    if (shares.capacityFor(owner) < 1) {
      throw new GroupError(
        "full",
        `${shares.total} of at most ${PATTERNS_MAX} regular expressions are in use, ${
          shares.usedBy(owner)
        } of them by this user: name the topics, or let groups use the same expression`,
      );
    }
    const pattern = {
      regex: compilePattern(text),
      owner,
      matching: null,
      lastNumber: 0,
      version: -1,
      usedMs: this.#clock.nowMs(),
    };
    this.#patterns.set(text, pattern);
    shares.add(owner, 1);
    return pattern;
  }

  #dropUnused(): void {
    const beforeMs = this.#clock.nowMs() - UNUSED_MS;
    for (const [text, { owner, usedMs }] of this.#patterns) {
      if (usedMs >= beforeMs) continue;
      this.#patterns.delete(text);
      this.#shares.add(owner, -1);
    }
  }

  async #match(patterns: readonly Pattern[]): Promise<void> {
    const { turns } = this.#clock;
    for (const pattern of patterns) {
      this.#numberTopics();
      const { topicsVersion: version } = this.#source;
      const [first, last] = [pattern.lastNumber, this.#lastNumber];
      // A topic that was deleted and created again has a new number.
      const isOld = (name: string) => (this.#numbers.get(name) ?? Infinity) <= first;
      const matching = (pattern.matching ?? []).filter(isOld);
      for (const [name, number] of this.#numbers) {
        if (number > last) break; // it was added during a pause
        if (number > first && pattern.regex.testExact(name)) matching.push(name);
        if (turns.isTimeUp) await turns.next("request");
      }
      if (version < pattern.version) continue; // another call was faster
      Object.assign(pattern, { matching, version, lastNumber: last });
      this.#changes++;
    }
  }

  #numberTopics(): void {
    const { topicsVersion: version, state: { topics } } = this.#source;
    if (this.#numberedVersion === version) return;
    this.#numberedVersion = version;
    for (const name of this.#numbers.keys()) if (!topics.has(name)) this.#numbers.delete(name);
    for (const name of topics.keys()) {
      if (!isInternal(name) && !this.#numbers.has(name)) {
        this.#numbers.set(name, ++this.#lastNumber);
      }
    }
  }
}

/** About how long it takes to compile the expression, in characters of a simple one. At least that, never much less. */
function workFor(text: string): number {
  let chars = text.length + CLASS_CHARS * text.split(/\\p/i).length - CLASS_CHARS;
  let copies = 1;
  for (const [, group, from, to] of text.matchAll(/(\))?\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.max(Number(from), Number(to ?? 0));
    // Groups may be in each other, and then their counts multiply.
    if (group === undefined) chars += count;
    else copies *= Math.max(1, count);
  }
  return chars * copies;
}

/** Compiles a client's regular expression, unless that takes too long. @throws {GroupError} */
export function compilePattern(text: string): RE2JS {
  const hint = "name the topics, or use a shorter expression";
  const tooLarge = new GroupError(
    "invalidPattern",
    `the regular expression is too large: ${hint}`,
  );
  if (text.length > PATTERN_SIZE_MAX || workFor(text) > PATTERN_WORK_MAX) throw tooLarge;
  let regex: RE2JS;
  try {
    regex = RE2JS.compile(text);
  } catch (error) {
    const reason = (error as Error).message;
    throw new GroupError("invalidPattern", `not a regular expression of RE2: ${reason}`);
  }
  if (regex.programSize() > PATTERN_SIZE_MAX) throw tooLarge;
  return regex;
}
