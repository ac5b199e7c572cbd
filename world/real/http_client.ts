/**
 * The real `HttpClient`.
 *
 * @module
 */

import type { HttpClient, HttpOptions } from "../http.ts";
import { isLoopback, NetworkError } from "../network.ts";

const PROXY_VARIABLES = ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];

/**
 * Uses a new connection for each request, because requests are rare and the authorities may change
 * between them.
 */
export async function sendHttpRequest(url: string, options: HttpOptions): ReturnType<HttpClient> {
  const { readUntil, reasonOf, Transport } = await import("./http_transport.ts");
  const { withCertificateAdvice } = await import("./server_certificates.ts");
  const { authorities, bytesMax, method = "GET", timeoutMs } = options;
  const signal = AbortSignal.timeout(timeoutMs);
  let transport;
  try {
    // ⛔ Plaintext is trusted on loopback only because it stays on this host, so it must bypass
    // `HTTP_PROXY`.
    const { hostname, port, protocol } = new URL(url);
    const isLocal = protocol === "http:" && (isLoopback(hostname) || hostname === "[::1]");
    const isDirect = isLocal && PROXY_VARIABLES.some((name) => Deno.env.get(name));
    transport = new Transport(
      authorities,
      isDirect ? { hostname, port: Number(port || 80) } : undefined,
    );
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
      : new NetworkError("Other", `${url}: ${withCertificateAdvice(reasonOf(error))}`);
  } finally {
    transport?.close();
  }
}
