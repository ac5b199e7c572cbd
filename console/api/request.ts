/**
 * Sends requests to the HTTP API.
 *
 * @module
 */

import { apiPath as absoluteApiPath, type Query } from "../../client/common/api_path.ts";
import { errorMessage } from "../../world/printable.ts";

/** Long enough to transfer the largest message over a slow link. */
const TIMEOUT_MS = 120_000;

/** A failed request. The message is suitable for display. */
export class RequestError extends Error {
  override readonly name = "RequestError";
  /**
   * @param status The HTTP status, or 0 if the node did not respond.
   * @param code The API's stable error code, or `unreachable`.
   */
  constructor(readonly status: number, readonly code: string, message: string) {
    super(message);
  }

  /** Whether the user has no login or no right for the request. */
  get isRefusal(): boolean {
    return this.status === 401 || this.status === 403;
  }
}

/** Options of {@link request}. */
export interface RequestOptions {
  method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Sent as JSON. */
  body?: unknown;
  headers?: Record<string, string>;
  /** The `version` of the object that the user has seen. If it has changed, the node refuses. */
  version?: string | undefined;
  signal?: AbortSignal;
  /** Time after which the node counts as unreachable. Default: {@link TIMEOUT_MS}. */
  timeoutMs?: number;
}

export type { Query };

/**
 * Builds an API path: `apiPath(["topics", name], { limit: 10 })`. The path is relative to the page,
 * because a proxy may serve the console under a path prefix.
 *
 * @throws {InvalidRequestError} if a segment can't name any object.
 */
export function apiPath(segments: readonly string[], query: Query = {}): string {
  return absoluteApiPath(segments, query).slice("/".length);
}

/** Sends a request and returns the parsed JSON response. @throws {RequestError} */
export async function request<T>(path: string, options: RequestOptions = {}): Promise<T> {
  const { body, headers, method = "GET", signal, timeoutMs = TIMEOUT_MS, version } = options;
  const timeout = AbortSignal.timeout(timeoutMs);
  let response: Response;
  let text: string;
  try {
    response = await fetch(path, {
      method,
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
      headers: {
        "walrus-client-id": "walrus-console",
        ...headers,
        ...(version !== undefined && { "if-match": version }),
        ...(body !== undefined && { "content-type": "application/json" }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    const outcome = timeout.aborted && method !== "GET" ? " It may still apply the request." : "";
    throw new RequestError(0, "unreachable", `This node is not responding.${outcome}`);
  }
  const json = parseJson(text);
  if (response.ok) return json as T;
  const { code, detail } = (json ?? {}) as { code?: string; detail?: string };
  const { status } = response;
  // The node's own text for a missing login is advice for curl.
  const hasEnded = status === 401 && path !== apiPath(["session"]);
  throw new RequestError(
    status,
    code ?? "unknown",
    hasEnded ? "Your session has ended." : detail ?? `The node responded with status ${status}.`,
  );
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Converts any thrown value to a {@link RequestError}. */
export function asRequestError(error: unknown): RequestError {
  if (error instanceof RequestError) return error;
  return new RequestError(0, "unknown", errorMessage(error));
}
