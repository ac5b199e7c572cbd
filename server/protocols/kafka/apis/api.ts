/**
 * Types and helpers for defining a Kafka API. Each API's file declares its key, its versions and
 * their differences, its request and response fields (`codec/schema.ts`), and a handler. The
 * handler translates a request to broker calls, and their results to a response.
 *
 * @module
 */

import type { Crc32c } from "../../../../storage/mod.ts";
import type { Address, Clock, Scheduler } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import type { HeldRequest } from "../../../features/groups/mod.ts";
import type { DataWait, OrderedAppends } from "../../../controller/mod.ts";
import type { Access } from "../../../auth/mod.ts";
import type { MemoryGate, SessionBudgets } from "../../mod.ts";
import { type ApiSchema, type Decoded, ELEMENTS_PER_STEP, type Encodable } from "../codec/mod.ts";
import type { FetchSessionSlot } from "./fetch_session.ts";
import type { Redirects } from "./redirects.ts";
import type { SaslLogin } from "./sasl_login.ts";
import type { ShareSessions } from "./share_sessions.ts";
import { invalidRequest } from "./error_table.ts";
import type { PartitionNames } from "./names.ts";

export { ERROR_CODES, OPERATIONS_UNKNOWN, optional } from "../codec/mod.ts";
export {
  codeOf,
  type ErrorFields,
  errorFields,
  invalidRequest,
  KafkaError,
  NO_ERROR,
  outcomeOf,
  RESULT,
  transactionCodeOf,
} from "./error_table.ts";

/** Dependencies that all Kafka sessions share. */
export interface KafkaDeps {
  readonly crc32c: Crc32c;
  readonly maxFrameBytes: number;
  /** This node, with the advertised address of each listener. */
  readonly self: { readonly nodeId: number; readonly addresses: readonly Address[] };
}

/** A supported API with its version range. */
export interface SupportedApi {
  readonly apiKey: number;
  readonly minVersion: number;
  readonly maxVersion: number;
}

/** The context of one request, which the session passes to the handler. */
export interface Call {
  readonly deps: KafkaDeps;
  readonly broker: Broker;
  readonly login: SaslLogin;
  /** The supported APIs, for ApiVersions. */
  readonly supportedApis: readonly SupportedApi[];
  /** Whether the client must authenticate before the broker serves it. */
  readonly mustLogIn: boolean;
  /** Checks the client's ACLs. */
  readonly may: Access["may"];
  /** Returns the connection's append path, which keeps its batches in order. */
  appends(): OrderedAppends;
  readonly names: PartitionNames;
  readonly redirects: Redirects;
  fetchSession(): FetchSessionSlot;
  shareSessions(): ShareSessions;
  readonly version: number;
  /** The listener that accepted the connection. It selects the advertised addresses. */
  readonly listener: number;
  /** Identifies the connection. `negotiatedMs` is the time of its first ApiVersions. */
  readonly connection: { readonly id: symbol; negotiatedMs: number };
  /** The client id and the client's host. */
  readonly client: { readonly id: string; readonly host: string };
  readonly clock: Clock;
  readonly budgets: SessionBudgets;
  /** The memory of this request's reads and waits. */
  readonly memory: Pick<MemoryGate, "large" | "responses" | "resume" | "suspend">;
  /**
   * Returns the throttle time of the next request after a response of `responseBytes`, in
   * milliseconds.
   */
  delayMs(responseBytes: number): number;
  /**
   * Whether the connection supports vectored writes, so that a response in many slices costs no
   * extra copy.
   */
  supportsVectoredWrites(): boolean;
  /** Waits for new data or the timeout. The session cancels the wait on disconnect or shutdown. */
  wait(dataWait: DataWait): Promise<void>;
  /**
   * Blocks the connection's next request until `until` resolves. Must be called before the
   * handler's first `await`.
   */
  blockNextRequest(until: Promise<void>): void;
  /**
   * For a request that waits for other group members, such as JoinGroup. Returns its size, and a
   * callback that frees its buffer and this session's memory reservations. The group coordinator
   * calls that once it has counted the request against its own memory limit.
   *
   * @param payloads The request's binary fields. They are views of the buffer, so they are empty
   * after the callback.
   */
  held(payloads: readonly Uint8Array[]): HeldRequest;
  /** Whether the request must not wait, because the connection is about to close. */
  isFinishing(): boolean;
  /** Calls `release` when the response is sent or dropped, or as soon as `buffer` is sent. */
  onSent(release: () => void, buffer?: ArrayBufferLike): void;
}

/** The decoded request of an API. */
export type RequestTo<S extends ApiSchema> = Decoded<S["request"]>;

/** The response of an API, before encoding. */
export type ResponseOf<S extends ApiSchema> = Encodable<S["response"]>;

/**
 * Handles the requests of one API. Returns `null` to send no response. An exception closes the
 * connection, so broker errors must be returned as error codes.
 */
export type Handler<S extends ApiSchema> = (
  request: RequestTo<S>,
  call: Call,
) => ResponseOf<S> | null | Promise<ResponseOf<S> | null>;

/** Defines an API. */
export function api<const S extends ApiSchema>(
  schema: S,
  handle: Handler<S>,
): S & { readonly handle: Handler<S> } {
  return { ...schema, handle };
}

/**
 * Rejects a leader epoch that doesn't match the partition's. -1 and 0, which no partition has, skip
 * the check.
 */
export function checkEpoch(
  { broker }: Call,
  partition: string,
  leaderEpoch: number,
): Promise<unknown> | undefined {
  if (leaderEpoch <= 0) return undefined;
  const current = broker.checkLeaderEpoch(partition, leaderEpoch);
  return typeof current === "number" ? undefined : current;
}

/** Default concurrency within a request, so that one slow item doesn't block the others. */
const CONCURRENCY = 64;

/**
 * Like {@link mapAll}, but deduplicates the items by name. Use it if a result can be much larger
 * than its item: a request of a few hundred kilobytes can list a topic with thousands of partitions
 * 100,000 times.
 */
export async function mapDistinct<T, R>(
  items: readonly T[],
  scheduler: Scheduler,
  nameOf: (item: T) => string,
  mapper: (item: T) => Promise<R>,
): Promise<R[]> {
  const byName = new Map<string, T>();
  let count = 0;
  for (const item of items) {
    byName.set(nameOf(item), item);
    if (++count % ELEMENTS_PER_STEP === 0) await scheduler.next("request");
  }
  return await mapAll([...byName.values()], scheduler, mapper);
}

/**
 * Maps the items concurrently, starting them in order, and returns the results in that order.
 * Rejects if any call does. It yields to the event loop, because 100,000 items could block the node
 * for seconds and trigger a failover.
 *
 * @param concurrency Maximum number of concurrent calls.
 */
export async function mapAll<T, R>(
  items: readonly T[],
  scheduler: Scheduler,
  mapper: (item: T) => Promise<R>,
  concurrency: number = CONCURRENCY,
): Promise<R[]> {
  const results: R[] = [];
  let next = 0;
  let yielding: Promise<void> | null = null;
  const work = async () => {
    while (next < items.length) {
      const index = next++;
      results[index] = await mapper(items[index]!);
      // All workers share one wait, so that the request takes only one slot in the scheduler's
      // queue.
      if (yielding === null && scheduler.isTimeUp) {
        yielding = scheduler.nextAfter(items.length).finally(() => yielding = null);
      }
      if (yielding !== null) await yielding;
    }
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, work));
  return results;
}

/**
 * Maps the partitions of all topics. Returns the topics with each partition replaced by its result.
 */
export async function mapPartitions<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  { budgets }: { readonly budgets: SessionBudgets },
  mapper: (topic: T, partition: T["partitions"][number]) => Promise<R>,
): Promise<(Omit<T, "partitions"> & { partitions: R[] })[]> {
  const pairs = topics.flatMap((topic) => topic.partitions.map((each) => [topic, each] as const));
  const results = await mapAll(pairs, budgets.scheduler, (pair) => mapper(...pair));
  let next = 0;
  return topics.map((topic) => {
    const first = next;
    next += topic.partitions.length;
    return { ...topic, partitions: results.slice(first, next) };
  });
}

/**
 * Returns a check that rejects each item whose name occurs more than once. Kafka applies none of
 * these.
 */
export function uniqueAmong<T>(
  items: readonly T[],
  nameOf: (item: T) => string,
): (item: T) => void {
  const byName = Map.groupBy(items, nameOf);
  return (item) => {
    if (byName.get(nameOf(item))!.length > 1) {
      throw invalidRequest(`duplicate ${nameOf(item)} in the request`);
    }
  };
}
