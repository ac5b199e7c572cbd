/**
 * The audit log. It records logins and attempted changes to users, ACLs, topics, groups and nodes,
 * for all protocols.
 *
 * | field | value |
 * | --- | --- |
 * | `message` | the action: `create topic`, `grant` … |
 * | `node` | the node that received the request |
 * | `user` | the principal; `anonymous` for an unauthenticated client |
 * | `displayName` | the readable name in the token. Its owner may have chosen it |
 * | `client` | address and port |
 * | `resource` | name of the topic, partition, user or node |
 * | `details` | the changed values |
 * | `result` | `success`, `failure`, or `unknown` if the change may or may not have been applied |
 * | `reason` | the error message that the client received |
 *
 * @module
 */

import {
  type Clock,
  type Connection,
  hostOf,
  type LogFields,
  type Logger,
} from "../../world/mod.ts";
import { BoundedMap, type ExternalIdentity } from "../common/mod.ts";
import { ANONYMOUS } from "../metadata/mod.ts";

/** Maximum number of failed actions that are recorded per user in {@link FAILURE_WINDOW_MS}. */
export const FAILURES_MAX = 100;
const FAILURE_WINDOW_MS = 60_000;
/**
 * Maximum length of each string in the record of a failed action, in characters. Longer strings are
 * truncated.
 */
export const FAILURE_CHARS_MAX = 1000;

/**
 * Minimum interval between two recorded logins of the same user from the same host, in
 * milliseconds.
 */
const LOGIN_INTERVAL_MS = 3_600_000;
/** Maximum number of (user, host) pairs that are tracked for that interval. */
const LOGINS_MAX = 10_000;

/**
 * Writes and rate-limits the node's audit records. `ClientAccess` and {@link auditedBroker} call
 * it.
 */
export class AuditLog {
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** Number of failed actions in the current window, by user. */
  readonly #failureCounts = new BoundedMap<string, number>(LOGINS_MAX);
  #windowEndMs = 0;
  /** Time of the last recorded login, by user and host. */
  readonly #logins = new BoundedMap<string, number>(LOGINS_MAX);

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  record(action: string, fields: LogFields): void {
    this.#logger.log("info", action, fields);
  }

  /**
   * Records a successful login. Repeats are suppressed, because HTTP clients authenticate on each
   * connection.
   */
  recordLogin(
    { displayName, name: user }: Pick<ExternalIdentity, "displayName" | "name">,
    { remote: client }: Pick<Connection, "remote">,
  ): void {
    const key = `${user} ${hostOf({ remote: client })}`;
    const nowMs = this.#clock.nowMs();
    if (nowMs - (this.#logins.get(key) ?? -Infinity) < LOGIN_INTERVAL_MS) return;
    this.#logins.renew(key, nowMs);
    this.record("log in", { user, displayName, client, resource: user, result: "success" });
  }

  /**
   * Records a failed login. Count the failure against `anonymous`. Otherwise an attacker would get
   * a separate rate limit for each username that it tries.
   */
  recordFailedLogin(
    name: string,
    { remote: client }: Pick<Connection, "remote">,
    reason = "invalid username or password",
  ): void {
    this.recordFailure("log in", {
      user: ANONYMOUS,
      client,
      resource: name,
      result: "failure",
      reason,
    });
  }

  /**
   * Records a failed action. Rate-limit and truncate it. Otherwise an unauthenticated client could
   * fill the disk.
   */
  recordFailure(action: string, { user, ...fields }: LogFields & { user: string }): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#windowEndMs) {
      this.#failureCounts.clear();
      this.#windowEndMs = nowMs + FAILURE_WINDOW_MS;
    }
    const count = (this.#failureCounts.get(user) ?? 0) + 1;
    this.#failureCounts.set(user, count);
    if (count <= FAILURES_MAX) this.record(action, { user, ...truncateStrings(fields) });
    if (count !== FAILURES_MAX) return;
    this.record("too many failed actions; suppressing the user's failures for a minute", { user });
  }
}

function truncateStrings(fields: LogFields): LogFields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => {
      const isLarge = typeof value === "string" && value.length > FAILURE_CHARS_MAX;
      return [name, isLarge ? `${value.slice(0, FAILURE_CHARS_MAX)}…` : value];
    }),
  );
}
