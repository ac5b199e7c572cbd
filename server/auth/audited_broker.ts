/**
 * Writes the audit lines of the call tables (`server/calls/`), with the outcome of each call.
 *
 * @module
 */

import { type Broker, mapCalls } from "../broker/mod.ts";
import type { AuditLine } from "../calls/mod.ts";
import { errorCodeOf, wireMessage } from "../common/mod.ts";
import type { AuditLog } from "./audit_log.ts";

/** The client whose changes are recorded. */
export interface AuditedClient {
  readonly log: AuditLog;
  readonly user: string;
  readonly displayName?: string | undefined;
  /** Address and port. */
  readonly client: string;
}

/**
 * Wraps the result of `authorizedBroker()` so that the client's changes are written to the audit
 * log.
 */
export function auditedBroker(broker: Broker, client: AuditedClient): Broker {
  return mapCalls(broker, ({ audit, auditBy }, { api, name }) => {
    if (audit !== undefined) {
      return (...args: unknown[]) => {
        const found = audit(...args);
        const lines = found && "lines" in found ? found.lines : [found];
        return record(client, lines, () => api[name]!(...args));
      };
    }
    if (auditBy === undefined) return api[name];
    return async (...args: unknown[]) => {
      const found = auditBy(api, ...args);
      // Without a lookup, the call starts synchronously, and so stays in order with later ones.
      const line = found instanceof Promise ? await found : found;
      return await record(client, [line], () => api[name]!(...args));
    };
  });
}

/** Starts a call, and records its outcome in each line. */
async function record(
  { client, displayName, log, user }: AuditedClient,
  lines: readonly AuditLine[],
  call: () => unknown,
): Promise<unknown> {
  const write = (result: string, reason?: string) => {
    for (const [action, resource, details] of lines.filter((line) => line !== false)) {
      const fields = { user, displayName, client, resource, details, result, reason };
      if (result === "failure") log.recordFailure(action, fields);
      else log.record(action, fields);
    }
  };
  try {
    const result = await call();
    write("success");
    return result;
  } catch (error) {
    write(errorCodeOf(error) === "outcomeUnknown" ? "unknown" : "failure", wireMessage(error));
    throw error;
  }
}
