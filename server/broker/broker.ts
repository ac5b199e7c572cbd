/**
 * The broker: the typed operations that a node offers to clients. Protocol sessions translate
 * requests to these calls, and results to responses. They contain no policy.
 *
 * The broker only joins the call tables of its parts (`server/calls/`). A session's call passes
 * through these steps, and then reaches its part:
 *
 * 1. `protocols/memory_gate.ts` reserves memory.
 * 2. `auth/audited_broker.ts` writes the audit log.
 * 3. `auth/authorized_broker.ts` throttles the user, and checks the ACLs.
 *
 * @module
 */

import type { AnyRow, Calls } from "../calls/mod.ts";
import {
  APPEND_CALLS,
  type Appender,
  CONSUME_CALLS,
  type Consumer,
  FETCH_CALLS,
  type Fetcher,
} from "../controller/mod.ts";
import { FEATURE_CALLS, FEATURE_PARTS, type FeatureCalls } from "../features/mod.ts";
import { CLUSTER_REPORT_CALLS, type ClusterReportCalls } from "./cluster_reports.ts";
import { NODE_CALLS, type NodeCalls } from "./node_calls.ts";
import { PARTITION_CALLS, type PartitionChooser } from "./partition_chooser.ts";
import {
  TOPIC_CALLS,
  TOPIC_CHANGE_CALLS,
  type TopicCalls,
  type TopicChanges,
} from "./topic_calls.ts";
import { IMPORT_CALLS, type ImportApi } from "./topic_imports.ts";
import { USER_CALLS, type UserApi } from "./user_admin.ts";
import { CONSUMER_REPORT_CALLS, type ConsumerReportCalls } from "../features/lag/mod.ts";

/**
 * The operations that a node offers to clients. Partition 0 has the name of its topic, and
 * partition 3 of `logs` is `logs/3`. Errors have codes (common/errors.ts). A call with a `topicId`
 * fails if the named topic has a different id. Without an id, or with `null`, the call applies to
 * the current topic of that name.
 */
export interface Broker
  extends
    Calls<Appender>,
    Calls<Fetcher>,
    Calls<Consumer>,
    Calls<TopicCalls>,
    TopicChanges,
    Calls<NodeCalls>,
    ClusterReportCalls,
    ConsumerReportCalls,
    FeatureCalls {
  /**
   * Whether clients should use another node, because this one is starting, stopping or permanently
   * disconnected. Most calls then fail with `unavailable`. Disconnect clients that don't handle
   * that error.
   */
  readonly isNotServing: boolean;
  readonly partitions: PartitionChooser;
  readonly imports: ImportApi;
  readonly users: UserApi;
}

/** The rows of the broker's own methods. */
const OWN_CALLS = {
  ...APPEND_CALLS,
  ...FETCH_CALLS,
  ...CONSUME_CALLS,
  ...TOPIC_CALLS,
  ...TOPIC_CHANGE_CALLS,
  ...NODE_CALLS,
  ...CLUSTER_REPORT_CALLS,
  ...CONSUMER_REPORT_CALLS,
  ...FEATURE_CALLS,
};

/** The tables of its nested objects, by field. */
const PARTS = {
  partitions: PARTITION_CALLS,
  imports: IMPORT_CALLS,
  users: USER_CALLS,
  ...FEATURE_PARTS,
};

/** An object with calls, for the code that applies tables. */
export type AnyApi = Readonly<Record<string, (...args: unknown[]) => unknown>>;

/**
 * Returns a broker whose calls `wrap` creates from their rows. `api` is the object of `inner` that
 * has the call.
 */
export function mapCalls(
  inner: Pick<Broker, "isNotServing">,
  wrap: (row: AnyRow, call: { api: AnyApi; name: string }) => unknown,
): Broker {
  const map = (table: object, api: object) => {
    const calls: Record<string, unknown> = {};
    for (const [name, row] of Object.entries(table)) {
      calls[name] = wrap(row, { api: api as AnyApi, name });
    }
    return calls;
  };
  const broker: object = map(OWN_CALLS, inner);
  for (const [field, table] of Object.entries(PARTS)) {
    Reflect.set(broker, field, map(table, Reflect.get(inner, field)));
  }
  return Object.assign(broker, { isNotServing: inner.isNotServing }) as Broker;
}
