/**
 * Reads the body of a response, up to a size limit. The server is not trusted: `Content-Length` may
 * be huge or absent, and a compressed body may expand without bound.
 *
 * @module
 */

import { ObjectStoreError } from "../../object_store.ts";
import { readUntil } from "../http_transport.ts";

/**
 * Size limit for a response that is not an object, in bytes. A list page of 1,000 maximum-length
 * names is 1.5 MB.
 */
const DOCUMENT_BYTES_MAX = 8 * 1024 * 1024;
/** An error response is truncated to this size, in bytes. */
const ERROR_BYTES_MAX = 64 * 1024;
/** Size above which a body of known length is read directly into one buffer, in bytes. */
const IN_PLACE_BYTES_MIN = 256 * 1024;

/** See {@link readResponseBody}. */
export interface ResponseBodyOptions {
  /** `bytesMax` is set if the request reads an object. */
  request: { bytesMax?: number; headers?: Record<string, string> };
  /**
   * Called when bytes arrive. A read has no timeout while it progresses, because many reads can
   * share a slow link.
   */
  onProgress: () => void;
}

/**
 * Returns the body. The caller aborts the request afterwards, which discards any unread bytes.
 *
 * @throws {ObjectStoreError} `invalid` if an object exceeds `bytesMax`; `unavailable` for another
 * oversized response.
 */
export async function readResponseBody(
  response: Response,
  { onProgress, request }: ResponseBodyOptions,
): Promise<Uint8Array> {
  onProgress();
  const { body, headers, ok, status } = response;
  if (body === null) return new Uint8Array(0);
  if (!ok) return await readUntil(body, { bytesMax: ERROR_BYTES_MAX, onProgress });
  // A server that ignores the range sends the entire object, which is acceptable if it is small.
  const ignoresRange = request.headers?.range !== undefined && status !== 206;
  const bytesMax = Math.max(
    request.bytesMax ?? DOCUMENT_BYTES_MAX,
    ignoresRange ? DOCUMENT_BYTES_MAX : 0,
  );
  const lengthBytes = Number(headers.get("content-length"));
  if (lengthBytes <= bytesMax) {
    if (lengthBytes > IN_PLACE_BYTES_MIN) {
      return await readInPlace(body, { lengthBytes, onProgress });
    }
    const bytes = await readUntil(body, { bytesMax, onProgress });
    if (bytes.length <= bytesMax) return bytes;
  }
  const text = `the response exceeds the limit of ${bytesMax} bytes`;
  if (ignoresRange) {
    throw new ObjectStoreError("unavailable", `the server ignores Range, and ${text}`);
  }
  throw new ObjectStoreError(request.bytesMax === undefined ? "unavailable" : "invalid", text);
}

async function readInPlace(
  body: ReadableStream<Uint8Array>,
  { lengthBytes, onProgress }: { lengthBytes: number; onProgress: () => void },
): Promise<Uint8Array> {
  const reader = body.getReader({ mode: "byob" });
  let memory = new ArrayBuffer(lengthBytes);
  for (let at = 0; at < lengthBytes; onProgress()) {
    const { done, value } = await reader.read(new Uint8Array(memory, at));
    if (done) throw new Error("the response was truncated");
    [memory, at] = [value.buffer, at + value.length];
  }
  await reader.read(new Uint8Array(1)); // reading to the end frees the connection for reuse
  return new Uint8Array(memory);
}
