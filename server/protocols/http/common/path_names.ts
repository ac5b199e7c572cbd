/**
 * Decodes the freely chosen name in a path, such as that of a group.
 *
 * A proxy can read a percent-encoded slash or dot as part of the path, and forward the request to
 * another route. So each route with such a name also takes it in base64url, with
 * `encoding=base64url` in the query. `route()` adds that parameter by itself.
 * `client/common/api_path.ts` is the other side.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { assertLocal } from "../../../../world/mod.ts";
import { invalidRequest } from "./problems.ts";

/** A byte order mark is part of a name. */
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The query parameter that says how the name is encoded. */
export const NameEncoding = z.enum(["text", "base64url"]).default("text");

/** Returns the path parameter that accepts any text. The others are numbers, or have a pattern. */
export function freeNameOf(params: z.ZodObject | undefined): string | undefined {
  const names = Object.entries(params?.shape ?? {})
    .filter(([, schema]) => schema instanceof z.ZodString && schema.format === null)
    .map(([name]) => name);
  assertLocal(names.length <= 1, "a route has at most one free name, which `encoding` refers to");
  return names[0];
}

/** Decodes the text of the parameter `name`. @throws {HttpError} */
export function decodeName(name: string, base64Url: string): string {
  const bytes = decodeBase64Url(name, base64Url);
  try {
    return DECODER.decode(bytes);
  } catch {
    throw invalidRequest(`invalid ${name} "${base64Url}": expected UTF-8 text in base64url`);
  }
}

/** Decodes the bytes of the parameter `name`. @throws {HttpError} */
export function decodeBase64Url(name: string, base64Url: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64Url, { alphabet: "base64url" });
  } catch {
    throw invalidRequest(`invalid ${name} "${base64Url}": expected base64url`);
  }
}
