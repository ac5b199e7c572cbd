/**
 * Lets the pages of the origins in `--allow-origin` call the API (the CORS protocol of the Fetch
 * standard).
 *
 * @module
 */

import type { RequestHead } from "./exchange.ts";

const PREFLIGHT_HEADERS = {
  "access-control-allow-methods": "GET, POST, PUT, PATCH, DELETE",
  "access-control-allow-headers": [
    ...[
      "authorization",
      "cache-control",
      "content-type",
      "idempotency-key",
      "if-match",
      "if-none-match",
      "last-event-id",
    ],
    // The first three are added by OpenTelemetry (W3C Trace Context and Baggage).
    ...["baggage", "traceparent", "tracestate", "walrus-client-id"],
  ].join(", "),
  "access-control-max-age": "600",
};

/**
 * Returns the origin of a request from another origin's page if it is allowed, and otherwise
 * `null`.
 */
export function allowedOriginOf(
  { headers, url }: RequestHead,
  allowed: readonly string[] = [],
): string | null {
  const origin = headers.get("origin");
  if (origin === null || !allowed.includes(origin)) return null;
  const site = headers.get("sec-fetch-site");
  const isOwnPage = site === null
    ? new URL(origin).host === new URL(url).host
    : site === "same-origin";
  return isOwnPage ? null : origin;
}

/** Returns the response to a preflight. Call {@link shareWith} for it too. */
export function preflightResponse(): Response {
  return new Response(null, { status: 204, headers: PREFLIGHT_HEADERS });
}

/**
 * Lets the origin read a response. ⛔ Never allow credentials: a page must send its own
 * `Authorization`.
 */
export function shareWith(origin: string, { headers }: Response): void {
  headers.set("access-control-allow-origin", origin);
  headers.set("access-control-expose-headers", "*");
  headers.append("vary", "origin");
}
