/**
 * What the file of an API uses. Such a file has the API's number and versions, with what changed in each, the fields of its
 * messages (`codec/schema.ts`), and the handler: it translates a request to calls of the broker, and the results to a
 * response.
 *
 * @module
 */

import type { Crc32c } from "../../../../storage/mod.ts";
import type { Address, Clock, Scheduler } from "../../../../world/mod.ts";
import type { Broker, OrderedAppends } from "../../../broker/mod.ts";
import type { HeldRequest } from "../../../features/groups/mod.ts";
import type { DataWait } from "../../../partitions/mod.ts";
import type { Access } from "../../../auth/mod.ts";
import type { LongMessages, SessionBudgets } from "../../mod.ts";
import { type ApiSchema, type Decoded, ELEMENTS_PER_STEP, type Encodable } from "../codec/mod.ts";
import type { SaslLogin } from "./sasl_login.ts";
import type { ShareSessions } from "./share_sessions.ts";

export { ERROR_CODES, OPERATIONS_UNKNOWN, optional } from "../codec/mod.ts";
export {
  codeOf,
  type ErrorFields,
  errorFields,
  KafkaError,
  NO_ERROR,
  outcomeOf,
  RESULT,
  transactionCodeOf,
} from "./error_table.ts";

/** What all sessions share. */
export interface KafkaParts {
  readonly crc32c: Crc32c;
  readonly maxFrameBytes: number;
  /** This node, with the address that clients of each listener are told. */
  readonly self: { readonly nodeId: number; readonly addresses: readonly Address[] };
}

/** An API with its first and last version. */
export interface ServedApi {
  readonly apiKey: number;
  readonly minVersion: number;
  readonly maxVersion: number;
}

/** One request that is being handled. */
export interface Call {
  readonly parts: KafkaParts;
  readonly broker: Broker;
  readonly login: SaslLogin;
  /** What is served, for clients that ask. */
  readonly served: readonly ServedApi[];
  /** Whether the broker refuses everything until the client has logged in. */
  readonly mustLogIn: boolean;
  /** What the client may do. */
  readonly may: Access["may"];
  /** The way that all batches of this connection take. */
  appends(): OrderedAppends;
  shareSessions(): ShareSessions;
  readonly version: number;
  /** The listener that the client has come to: it is told that listener's addresses. */
  readonly listener: number;
  /** Who asks: the client's name for itself, where it is, and whether it has said that its library is Sarama. */
  readonly client: { readonly id: string; readonly host: string; readonly isSarama: boolean };
  readonly clock: Clock;
  readonly budgets: SessionBudgets;
  /** Reads of this connection that may bring long batches. */
  readonly long: LongMessages;
  /** How long the user's quota delays the next request after a response with so many bytes, milliseconds. */
  delayMs(responseBytes: number): number;
  /** Whether a response in many parts is sent as fast as one in a single part. */
  takesParts(): boolean;
  /** The client says which library it uses. */
  setLibrary(name: string): void;
  /** Waits for new entries, at most so long. The session ends the wait when the client or the node has to go. */
  wait(growth: DataWait): Promise<void>;
  /** Lets the connection's next request wait until this resolves. Call it before the handler awaits anything. */
  holdBack(until: Promise<void>): void;
  /** For a request that may wait for other clients: its memory, which somebody else must count then. */
  held(): HeldRequest;
  /** Whether the node stops: then nothing waits. */
  isFinishing(): boolean;
  /** Calls `release` when the response is sent or dropped. */
  onSent(release: () => void): void;
}

/** What a handler gets. */
export type RequestTo<S extends ApiSchema> = Decoded<S["request"]>;

/** What it answers. */
export type ResponseOf<S extends ApiSchema> = Encodable<S["response"]>;

/**
 * Handles one kind of request. What it throws ends the connection: errors of the broker belong into the response.
 * `null`: there is no response.
 */
export type Handler<S extends ApiSchema> = (
  request: RequestTo<S>,
  call: Call,
) => ResponseOf<S> | null | Promise<ResponseOf<S> | null>;

/** Makes an API that is served. */
export function api<const S extends ApiSchema>(
  schema: S,
  handle: Handler<S>,
): S & { readonly handle: Handler<S> } {
  return { ...schema, handle };
}

/** Refuses a leader epoch that the partition doesn't have. -1: the client knows none. */
export function checkEpoch(
  { broker }: Call,
  partition: string,
  leaderEpoch: number,
): Promise<void> | undefined {
  return leaderEpoch < 0 ? undefined : broker.checkLeaderEpoch(partition, leaderEpoch);
}

/** So many are asked for at the same time: one that is slow to answer mustn't keep the others waiting. */
const AT_ONCE = 64;

/**
 * Like {@link askAll}, for one item of each name. ⛔ Use it where an answer may be much longer than the question: a request of some hundred
 * kilobytes can name a topic with thousands of partitions 100,000 times.
 */
export async function askDistinct<T, R>(
  items: readonly T[],
  turns: Scheduler,
  nameOf: (item: T) => string,
  ask: (item: T) => Promise<R>,
): Promise<R[]> {
  const byName = new Map<string, T>();
  let count = 0;
  for (const item of items) {
    byName.set(nameOf(item), item);
    if (++count % ELEMENTS_PER_STEP === 0) await turns.next("request");
  }
  return await askAll([...byName.values()], turns, ask);
}

/**
 * Calls `ask` for each item, in order, and returns the results in the order of the items. Rejects if one does. There may be
 * 100,000 of them, and nobody else must wait for that: a node that is busy for seconds is taken for dead.
 *
 * @param atOnce How many are asked for at the same time.
 */
export async function askAll<T, R>(
  items: readonly T[],
  turns: Scheduler,
  ask: (item: T) => Promise<R>,
  atOnce: number = AT_ONCE,
): Promise<R[]> {
  const results: R[] = [];
  let next = 0;
  let pause: Promise<void> | null = null;
  const work = async () => {
    while (next < items.length) {
      const index = next++;
      results[index] = await ask(items[index]!);
      // All wait for the same turn: the request has only one place in the queue.
      if (pause === null && turns.isTimeUp) {
        pause = turns.nextAfter(items.length).finally(() => pause = null);
      }
      if (pause !== null) await pause;
    }
  };
  await Promise.all(Array.from({ length: Math.min(atOnce, items.length) }, work));
  return results;
}

/** Asks for the partitions of all topics. Returns the topics with the results in the partitions' place. */
export async function askPartitions<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  { budgets }: { readonly budgets: SessionBudgets },
  ask: (topic: T, partition: T["partitions"][number]) => Promise<R>,
): Promise<(Omit<T, "partitions"> & { partitions: R[] })[]> {
  const places = topics.flatMap((topic) => topic.partitions.map((each) => [topic, each] as const));
  const results = await askAll(places, budgets.turns, (place) => ask(...place));
  let next = 0;
  return topics.map((topic) => ({
    ...topic,
    partitions: results.slice(next, next += topic.partitions.length),
  }));
}
