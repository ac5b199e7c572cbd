/**
 * The subscriptions of a consumer protocol group (KIP-848). Members with equal subscriptions share
 * one object, and the group's record contains it once. Pure.
 *
 * @module
 */

import { GroupError } from "./group_error.ts";

/**
 * Maximum length of the subscriptions in a group's record. An oversized record would block the
 * offsets topic.
 */
const STORED_CHARS_MAX = 1024 * 1024;

/**
 * Maximum size of the subscriptions in a group's description, which repeats them. It must fit in
 * one RPC.
 */
const DESCRIBED_BYTES_MAX = 12 * 1024 * 1024;

/**
 * The part of a description that is charged to the group. It bounds a response that describes all
 * groups.
 */
const DESCRIBED_CHARGE_RATIO = 1 / 4;

const ENCODER = new TextEncoder();

/** A subscription in a group's record. */
export interface SavedSubscription {
  readonly topics: readonly string[];
  /** A regular expression for additional topics, or "" for none. */
  readonly pattern: string;
  /**
   * The index of an earlier member with the same subscription. If it is set, the other fields are
   * empty.
   */
  readonly subscriptionOf?: number;
}

/** The topics that a member subscribes to. Immutable. */
export class Subscription {
  /** Sorted and distinct. */
  readonly topics: readonly string[];
  readonly pattern: string;
  readonly lengthChars: number;
  /** The size as JSON. */
  readonly encodedBytes: number;

  constructor(topics: readonly string[], pattern: string) {
    this.topics = [...new Set(topics)].sort();
    this.pattern = pattern;
    this.lengthChars = this.topics.reduce((sum, { length }) => sum + length, pattern.length);
    this.encodedBytes = ENCODER.encode(JSON.stringify([this.topics, pattern])).length;
  }

  equals({ pattern, topics }: Subscription): boolean {
    return pattern === this.pattern && topics.length === this.topics.length &&
      topics.every((topic, index) => topic === this.topics[index]);
  }
}

/** Encodes one subscription per member. */
export function encodeSubscriptions(
  subscriptions: readonly Subscription[],
): SavedSubscription[] {
  const firstIndexes = new Map<Subscription, number>();
  return subscriptions.map((subscription, index) => {
    const first = firstIndexes.getOrInsert(subscription, index);
    return first === index
      ? { topics: subscription.topics, pattern: subscription.pattern }
      : { topics: [], pattern: "", subscriptionOf: first };
  });
}

/**
 * Decodes one subscription per member. Equal ones become one object, also if the record repeats
 * them.
 */
export function decodeSubscriptions(saved: readonly SavedSubscription[]): Subscription[] {
  const distinct = new Map<string, Subscription>();
  const own = saved.map(({ pattern, topics }) =>
    distinct.getOrInsertComputed(
      JSON.stringify([topics, pattern]),
      () => new Subscription(topics, pattern),
    )
  );
  return saved.map(({ subscriptionOf }, index) => own[subscriptionOf ?? index]!);
}

/**
 * Returns the memory to charge for a group with one subscription per member, in bytes.
 *
 * @throws {GroupError} if they exceed a size limit.
 */
export function mustMeasureSubscriptions(
  subscriptions: readonly Subscription[],
  groupId: string,
): number {
  const stored = [...new Set(subscriptions)];
  const storedChars = stored.reduce((sum, { lengthChars }) => sum + lengthChars, 0);
  const describedBytes = subscriptions.reduce((sum, { encodedBytes }) => sum + encodedBytes, 0);
  if (storedChars <= STORED_CHARS_MAX && describedBytes <= DESCRIBED_BYTES_MAX) {
    return Math.max(storedChars, Math.ceil(DESCRIBED_CHARGE_RATIO * describedBytes));
  }
  const limit = storedChars > STORED_CHARS_MAX
    ? `${STORED_CHARS_MAX} characters`
    : `${DESCRIBED_BYTES_MAX} bytes for all members`;
  throw new GroupError(
    "full",
    `the subscriptions of group ${groupId} exceed ${limit}: subscribe with a pattern, or use fewer members`,
  );
}
