/**
 * Records who logs in, who changes users, rights, topics, groups and nodes, and who has tried to, whatever the protocol.
 *
 * | field | value |
 * | --- | --- |
 * | `message` | what was done: `create topic`, `grant` … |
 * | `node` | the node that was asked |
 * | `user` | who has asked; `anonymous`: nobody had logged in |
 * | `client` | address and port |
 * | `what` | name of the topic, partition, user or node |
 * | `details` | what has changed of it |
 * | `result` | `done`, `not done`, or `unknown`: no other node has confirmed it |
 * | `reason` | why it was not done, as the client was told |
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
import type { Broker } from "../broker/mod.ts";
import { BoundedMap, errorCodeOf, wireMessage } from "../common/mod.ts";
import { ANONYMOUS } from "../metadata/mod.ts";
import {
  type AuditedChange,
  BROKER_RULES,
  IMPORT_RULES,
  QUEUE_RULES,
  type Rule,
  TRANSACTION_QUERY_RULES,
  USER_RULES,
} from "./call_rules.ts";

/** Changes of each user that are refused and still recorded, in {@link REFUSED_MS}. */
export const REFUSED_MAX = 100;
const REFUSED_MS = 60_000;
/** Characters of each text in a refused change. The rest is left out. */
export const REFUSED_CHARS_MAX = 1000;

/** A user that logs in again and again from one host is recorded this often, milliseconds. */
const SAME_LOGIN_MS = 3_600_000;
/** Logins that are remembered for that, at most. */
const LOGINS_MAX = 10_000;

/** Where changes are recorded. One per node. */
export class AuditLog {
  readonly #logger: Logger;
  readonly #clock: Clock;
  /** Lately, by user. */
  readonly #refused: Map<string, number> = new Map();
  #forgetMs = 0;
  /** When the last line about it was written, by user and host. */
  readonly #logins = new BoundedMap<string, number>(LOGINS_MAX);

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  record(action: string, fields: LogFields): void {
    this.#logger.log("info", action, fields);
  }

  /** Records that a client has logged in. HTTP clients do so for each connection. */
  recordLogin(user: string, { remote: client }: Pick<Connection, "remote">): void {
    const key = `${user} ${hostOf({ remote: client })}`;
    const nowMs = this.#clock.nowMs();
    if (nowMs - (this.#logins.get(key) ?? -Infinity) < SAME_LOGIN_MS) return;
    this.#logins.renew(key, nowMs);
    this.record("log in", { user, client, what: user, result: "done" });
  }

  /** Records a wrong password. ⛔ Whoever gave it is nobody: otherwise each name would have room for lines of its own. */
  recordFailedLogin(name: string, { remote: client }: Pick<Connection, "remote">): void {
    const reason = "wrong password, or no such user";
    this.recordDenied("log in", {
      user: ANONYMOUS,
      client,
      what: name,
      result: "not done",
      reason,
    });
  }

  /** ⛔ Not all of them, and not whole: anybody who reaches the node could fill its disk, also without a login. */
  recordDenied(action: string, { user, ...fields }: LogFields & { user: string }): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#forgetMs) {
      this.#refused.clear();
      this.#forgetMs = nowMs + REFUSED_MS;
    }
    const count = (this.#refused.get(user) ?? 0) + 1;
    this.#refused.set(user, count);
    if (count <= REFUSED_MAX) this.record(action, { user, ...cut(fields) });
    if (count !== REFUSED_MAX) return;
    this.record("further refused changes of this user are left out for a minute", { user });
  }
}

function cut(fields: LogFields): LogFields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => {
      const isLong = typeof value === "string" && value.length > REFUSED_CHARS_MAX;
      return [name, isLong ? `${value.slice(0, REFUSED_CHARS_MAX)}…` : value];
    }),
  );
}

/** Whose changes are recorded. */
export interface AuditedClient {
  readonly log: AuditLog;
  readonly user: string;
  /** Address and port. */
  readonly client: string;
}

/** Returns the broker for one client, which records its changes. `broker`: as `authorizedBroker()` returns it. */
export function auditedBroker(broker: Broker, client: AuditedClient): Broker {
  return {
    ...broker,
    ...audited(broker, BROKER_AUDITS, { broker, client }),
    transactionCalls: {
      ...broker.transactionCalls,
      ...audited(broker.transactionCalls, TRANSACTION_AUDITS, { broker, client }),
    },
    imports: { ...broker.imports, ...audited(broker.imports, IMPORT_AUDITS, { broker, client }) },
    queues: { ...broker.queues, ...audited(broker.queues, QUEUE_AUDITS, { broker, client }) },
    users: { ...broker.users, ...audited(broker.users, USER_AUDITS, { broker, client }) },
  };
}

type AnyCall = (...args: unknown[]) => Promise<unknown>;
type Audits =
  readonly (readonly [string, NonNullable<Rule<unknown[], unknown, AnyCall>["audit"]>])[];

const BROKER_AUDITS = auditsIn(BROKER_RULES);
const TRANSACTION_AUDITS = auditsIn(TRANSACTION_QUERY_RULES);
const IMPORT_AUDITS = auditsIn(IMPORT_RULES);
const QUEUE_AUDITS = auditsIn(QUEUE_RULES);
const USER_AUDITS = auditsIn(USER_RULES);

function auditsIn(rules: object): Audits {
  return Object.entries<Rule<unknown[], unknown, AnyCall>>(rules as Record<string, never>)
    .flatMap(([name, { audit }]) => audit === undefined ? [] : [[name, audit] as const]);
}

function audited(
  calls: object,
  audits: Audits,
  { broker, client }: { broker: Broker; client: AuditedClient },
): object {
  return Object.fromEntries(audits.map(([name, audit]) => [name, async (...args: unknown[]) => {
    const changes = await audit(args, broker);
    const made = (calls as Record<string, AnyCall>)[name]!(...args);
    return await (changes.length === 0 ? made : recorded(made, changes, client));
  }]));
}

/** Records how the changes went. */
async function recorded(
  made: Promise<unknown>,
  changes: readonly AuditedChange[],
  { client, log, user }: AuditedClient,
): Promise<unknown> {
  const record = (result: string, reason?: string) => {
    for (const { action, ...change } of changes) {
      const fields = { user, client, ...change, result, reason };
      if (result === "not done") log.recordDenied(action, fields);
      else log.record(action, fields);
    }
  };
  try {
    const result = await made;
    record("done");
    return result;
  } catch (error) {
    const isUnknown = errorCodeOf(error) === "outcomeUnknown";
    record(isUnknown ? "unknown" : "not done", wireMessage(error));
    throw error;
  }
}
