/**
 * Resolves group subscriptions to topics, by name or by regular expression.
 *
 * A client's regular expression must not block the node. RE2 runs in time linear in the input and
 * the expression, whose size is bounded. Each name is matched once, and matching yields to the
 * event loop every few milliseconds. Only matching names are cached per expression, because there
 * may be 1,000 expressions and 100,000 topics.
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
import type { GroupTopics } from "./target_assignment.ts";
import { GroupError } from "./group_error.ts";

/**
 * Maximum number of instructions in a compiled expression, about one per character. The worst
 * expression of this size takes 100 ms for its first match.
 */
const PATTERN_SIZE_MAX = 500;
/**
 * Maximum result of {@link compileCostOf}. RE2 reports the size of an expression only after
 * compiling it, and compiling `(…){1000}` takes seconds.
 */
const PATTERN_WORK_MAX = 5000;
/** Cost of a Unicode class such as `\pL`, in characters. Such a class has hundreds of ranges. */
const CLASS_CHARS = 100;
/**
 * Maximum number of expressions per node. Each counts toward the quota of the user that first used
 * it.
 */
const PATTERNS_MAX = 1000;
/** An expression can be evicted after it has been unused for this many milliseconds. */
const PATTERN_IDLE_MS = 10 * 60_000;

/** Provides the cluster's topics. */
export interface TopicSource {
  readonly state: { readonly topics: ReadonlyMap<string, TopicInfo> };
  /** Increases whenever topics or partitions are created or deleted. */
  readonly topicsVersion: number;
}

interface Pattern {
  readonly regex: RE2JS;
  readonly owner: string;
  /** The matching topic names, or `null` if the expression isn't resolved yet. */
  matching: readonly string[] | null;
  /** Topics up to this sequence number have been matched. */
  lastNumber: number;
  version: number;
  usedMs: number;
}

/**
 * Owns the compiled subscription patterns and caches their matches. The coordinator and its groups
 * call it.
 */
export class TopicCatalog implements GroupTopics {
  readonly #source: TopicSource;
  readonly #idOf: (topic: TopicInfo) => string;
  readonly #clock: Clock;
  readonly #patterns: Map<string, Pattern> = new Map();
  readonly #quotas = new Shares(PATTERNS_MAX);
  /** Topic names by topic id. */
  #names: { version: number; names: ReadonlyMap<string, string> } = {
    version: -1,
    names: new Map(),
  };
  /**
   * The sequence number of each topic, assigned when it is first seen. The map iterates in that
   * order.
   */
  readonly #numbers: Map<string, number> = new Map();
  #numberedVersion = -1;
  #lastNumber = 0;
  /** Number of times that the matches of any expression were updated. */
  #changes = 0;
  readonly metrics: Metrics = [
    {
      limit: "subscription_patterns",
      what: "regular expressions in subscriptions",
      advice:
        "At the limit, consumers can't subscribe with a new pattern. Subscribe by topic name, or reuse a pattern",
      max: PATTERNS_MAX,
      use: () => {
        const sinceMs = this.#clock.nowMs() - PATTERN_IDLE_MS;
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

  /** Returns the id that groups use for a partition. */
  idOf({ index, topic }: PartitionInfo): PartitionId {
    return partitionId(this.#idOf(topic), index);
  }

  /** Returns the name of a partition, or `null` if its topic was deleted. */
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

  /**
   * Returns the matches as of the last {@link prepare}, or `null` if the pattern was never
   * prepared.
   */
  matching(pattern: string): readonly string[] | null {
    return this.#patterns.get(pattern)?.matching ?? null;
  }

  /**
   * Updates the cached topic names that match each of these regular expressions. Returns
   * `undefined` instead of a promise if the cache is already current.
   *
   * @param caller The requesting user. Default: none.
   * @throws {GroupError} if an expression is invalid or too large, or the caller has too many
   * expressions.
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
    const quotas = this.#quotas;
    if (quotas.capacityFor(owner) < 1) this.#dropUnused();
    if (quotas.capacityFor(owner) < 1) {
      throw new GroupError(
        "full",
        `too many subscription patterns (${quotas.usedBy(owner)} by this user, ${quotas.total} ` +
          `of ${PATTERNS_MAX} in total): subscribe by topic name, or reuse a pattern`,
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
    quotas.add(owner, 1);
    return pattern;
  }

  #dropUnused(): void {
    const beforeMs = this.#clock.nowMs() - PATTERN_IDLE_MS;
    for (const [text, { owner, usedMs }] of this.#patterns) {
      if (usedMs >= beforeMs) continue;
      this.#patterns.delete(text);
      this.#quotas.add(owner, -1);
    }
  }

  async #match(patterns: readonly Pattern[]): Promise<void> {
    const { scheduler } = this.#clock;
    for (const pattern of patterns) {
      this.#numberTopics();
      const { topicsVersion: version } = this.#source;
      const [first, last] = [pattern.lastNumber, this.#lastNumber];
      // A re-created topic has a new sequence number.
      const wasMatched = (name: string) => (this.#numbers.get(name) ?? Infinity) <= first;
      const matching = (pattern.matching ?? []).filter(wasMatched);
      for (const [name, number] of this.#numbers) {
        if (number > last) break; // the topic was added while this loop yielded
        if (number > first && pattern.regex.testExact(name)) matching.push(name);
        if (scheduler.isTimeUp) await scheduler.next("request");
      }
      if (version < pattern.version) continue; // a concurrent call stored newer matches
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

/**
 * Estimates the cost of compiling the expression, in literal characters. It never underestimates by
 * much.
 */
function compileCostOf(text: string): number {
  let chars = text.length + CLASS_CHARS * text.split(/\\p/i).length - CLASS_CHARS;
  let copies = 1;
  for (const [, group, from, to] of text.matchAll(/(\))?\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.max(Number(from), Number(to ?? 0));
    // Groups may be nested, so multiply their repetition counts.
    if (group === undefined) chars += count;
    else copies *= Math.max(1, count);
  }
  return chars * copies;
}

/**
 * Compiles a client's regular expression.
 * @throws {GroupError} if it is invalid or too expensive to compile.
 */
export function compilePattern(text: string): RE2JS {
  const hint = "subscribe by topic name, or use a shorter expression";
  const tooLarge = new GroupError(
    "invalidPattern",
    `the subscription pattern is too complex: ${hint}`,
  );
  if (text.length > PATTERN_SIZE_MAX || compileCostOf(text) > PATTERN_WORK_MAX) throw tooLarge;
  let regex: RE2JS;
  try {
    regex = RE2JS.compile(text);
  } catch (error) {
    const reason = (error as Error).message;
    throw new GroupError("invalidPattern", `invalid RE2 regular expression: ${reason}`);
  }
  if (regex.programSize() > PATTERN_SIZE_MAX) throw tooLarge;
  return regex;
}
