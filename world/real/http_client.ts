/**
 * The real `HttpClient`.
 *
 * @module
 */

import type { HttpClient, HttpOptions } from "../http.ts";
import { NetworkError } from "../network.ts";

/** Uses a new connection for each request, because requests are rare and the authorities may change between them. */
export async function sendHttpRequest(url: string, options: HttpOptions): ReturnType<HttpClient> {
  const { readUntil, reasonOf, Transport } = await import("./http_transport.ts");
  const { authorities, bytesMax, method = "GET", timeoutMs } = options;
  const signal = AbortSignal.timeout(timeoutMs);
  let transport;
  try {
    transport = new Transport(authorities);
    const { body, status } = await transport.send(new URL(url), {
      method,
      signal,
      headers: new Headers(options.headers),
      body: new TextEncoder().encode(options.body),
    });
    const bytes = body === null ? new Uint8Array(0) : await readUntil(body, { bytesMax });
    if (bytes.length > bytesMax) {
      throw new RangeError(`${url}: the response exceeds ${bytesMax} bytes`);
    }
    return { status, text: new TextDecoder().decode(bytes) };
  } catch (error) {
    if (error instanceof RangeError) throw error;
    throw signal.aborted
      ? new NetworkError("Timeout", `${url}: no response within ${timeoutMs} ms`)
      : new NetworkError("Other", `${url}: ${reasonOf(error)}`);
  } finally {
    transport?.close();
  }
}
