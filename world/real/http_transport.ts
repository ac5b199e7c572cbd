/**
 * HTTP connections to other systems, such as the object store. They can trust a private CA, and
 * honor `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.
 *
 * Requests use `fetch`. Its TLS library rejects a self-signed server certificate with `CA:TRUE`,
 * even a trusted one, and `openssl req -x509` creates such certificates by default. Such servers
 * are reached with `node:https` instead. ⛔ Any server can force this fallback by presenting such a
 * certificate. The fallback therefore accepts only a certificate that is identical to a configured
 * one.
 *
 * @module
 */

import type { IncomingMessage } from "node:http";
import type { Agent } from "node:https";
import type { PeerCertificate } from "node:tls";
import { ByteWriter } from "../bytes.ts";
import { withoutUrlSecrets } from "../printable.ts";
import { defaultAuthorities } from "./root_store.ts";
import {
  isUnpinned,
  mayBePinned,
  pinErrorOf,
  tolerateMalformedChains,
} from "./server_certificates.ts";

/** A request body is sent in chunks of this size, in bytes. */
export const CHUNK_BYTES = 256 * 1024;

/** See {@link Transport.send}. */
export interface HttpRequest {
  method: string;
  headers: Headers;
  body?: Uint8Array | undefined;
  signal: AbortSignal;
  /** Called after each chunk of the body is written. */
  onProgress?: () => void;
}

/** Owns the connection pools of one client. */
export class Transport {
  readonly #caBundle: string | undefined;
  readonly #client: Deno.HttpClient;
  /** Origins whose certificate `fetch` can't verify. */
  readonly #selfSigned = new Set<string>();
  #agent: Agent | null = null;

  /**
   * @param caBundle Additional trusted certificates, as PEM. Throws if they are malformed.
   * @param direct If set, all requests go to this address, and never to a proxy.
   */
  constructor(caBundle: string | undefined, direct?: { hostname: string; port: number }) {
    this.#caBundle = caBundle;
    const caCerts = defaultAuthorities().concat(caBundle ?? []);
    // Disable HTTP/2, which would put all uploads and reads on one connection.
    this.#client = Deno.createHttpClient({
      caCerts,
      http2: false,
      allowHost: true,
      ...direct && { proxy: { transport: "tcp", ...direct } },
    });
  }

  /** Sends one request, without following redirects. */
  async send(address: URL, request: HttpRequest): Promise<Response> {
    const { body, headers, method, onProgress = () => {}, signal } = request;
    const url = new URL(address);
    // Subdomains of `localhost` are loopback names (RFC 6761, section 6.3), but many resolvers do
    // not implement that.
    if (url.hostname.endsWith(".localhost")) {
      headers.set("host", url.host);
      url.hostname = "localhost";
    }
    if (this.#selfSigned.has(url.origin)) {
      return await this.#sendByNode(url, request).catch((error) => {
        this.#selfSigned.delete(url.origin); // the server may have a regular certificate by now
        throw error;
      });
    }
    try {
      return await fetch(url, {
        method,
        headers,
        signal,
        client: this.#client,
        body: body?.length ? new UncopiedBody(body, onProgress) : null,
        redirect: "manual",
      });
    } catch (error) {
      if (this.#caBundle === undefined || !mayBePinned(reasonOf(error))) throw error;
      const response = await this.#sendByNode(url, request).catch((second) => {
        throw isUnpinned(second) ? error : second;
      });
      this.#selfSigned.add(url.origin);
      return response;
    }
  }

  /** Closes the connections. */
  close(): void {
    this.#client.close();
    this.#agent?.destroy();
  }

  async #sendByNode(url: URL, request: HttpRequest): Promise<Response> {
    const { body = new Uint8Array(0), method, onProgress, signal } = request;
    const https = await import("node:https");
    const { checkServerIdentity, TLSSocket } = await import("node:tls");
    // The agent doesn't expose the socket in a proxy's tunnel before its handshake.
    tolerateMalformedChains(TLSSocket.prototype);
    // The agent would validate a proxy with `node:tls`, and send it the proxy's password.
    const variables = Object.entries(Deno.env.toObject()).filter(([, value]) =>
      !/^https:/i.test(value)
    );
    const options = {
      ca: this.#caBundle,
      keepAlive: true,
      proxyEnv: Object.fromEntries(variables),
      rejectUnauthorized: true,
      // A resumed session would skip the check.
      maxCachedSessions: 0,
      checkServerIdentity: (host: string, peer: PeerCertificate) =>
        pinErrorOf(peer, [this.#caBundle!]) ??
          checkServerIdentity(host, peer),
    };
    const agent = this.#agent ??= new https.Agent(options);
    const headers = Object.fromEntries(request.headers);
    if (method === "PUT" || method === "POST") headers["content-length"] = `${body.length}`;
    const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = https.request(url, { agent, headers, method, signal }, resolve);
      // A request that waits for its proxy emits no error when it is aborted.
      const onAbort = () => reject(signal.reason);
      signal.addEventListener("abort", onAbort);
      outgoing.once("close", () => signal.removeEventListener("abort", onAbort));
      outgoing.on("error", (error) => reject(signal.aborted ? signal.reason : error));
      const writeFrom = (at: number) => {
        if (at >= body.length) {
          outgoing.end();
          return;
        }
        onProgress?.();
        outgoing.write(body.subarray(at, at + CHUNK_BYTES), (error) => {
          if (!error) writeFrom(at + CHUNK_BYTES);
        });
      };
      writeFrom(0);
    });
    return await responseOf(incoming, method);
  }
}

/**
 * Extracts the cause of a failed request. The runtime's messages repeat the URL and end with the
 * cause.
 */
export function reasonOf(error: unknown): string {
  const { cause, message } = error as Error;
  if (cause instanceof Error) return reasonOf(cause);
  const reason = message.replace(/^error sending request.*?\): (client error \(\w+\): )?/, "");
  return withoutUrlSecrets(reason);
}

async function responseOf(incoming: IncomingMessage, method: string): Promise<Response> {
  const status = incoming.statusCode!;
  const headers = new Headers();
  for (const [name, value] of Object.entries(incoming.headers)) headers.set(name, `${value}`);
  if (method === "HEAD" || status === 204 || status === 304) {
    await incoming.toArray(); // reading to the end frees the connection for reuse
    return new Response(null, { headers, status });
  }
  const chunks = incoming[Symbol.asyncIterator]();
  const body = new ReadableStream({
    type: "bytes",
    async pull(stream) {
      const { done, value } = await chunks.next();
      // Copy the chunk, because the stream detaches its entire buffer, which other chunks may
      // share.
      if (!done) return stream.enqueue(new Uint8Array(value));
      stream.close();
      stream.byobRequest?.respond(0);
    },
    cancel: () => {
      incoming.destroy();
    },
  });
  return new Response(body, { headers, status });
}

/**
 * A request body that `fetch` sends without copying. It poses as a `Blob`, of which `fetch` uses
 * only `size` and `stream()`. A plain array would be copied twice, which doubles the CPU time, and
 * takes 160 MB more for two concurrent upload parts. A plain stream would be sent without
 * `Content-Length`, which S3 rejects.
 */
class UncopiedBody extends Blob {
  readonly #bytes: Uint8Array<ArrayBuffer>;
  readonly #onProgress: () => void;

  constructor(bytes: Uint8Array, onProgress: () => void) {
    super();
    this.#onProgress = onProgress;
    this.#bytes = bytes as Uint8Array<ArrayBuffer>;
  }

  override get size(): number {
    return this.#bytes.length;
  }

  override stream(): ReadableStream<Uint8Array<ArrayBuffer>> {
    let at = 0;
    return new ReadableStream({
      pull: (stream) => {
        this.#onProgress();
        if (at >= this.size) stream.close();
        else stream.enqueue(this.#bytes.subarray(at, at + CHUNK_BYTES));
        at += CHUNK_BYTES;
      },
    });
  }
}

/** Reads a body until it ends or exceeds `bytesMax`. */
export async function readUntil(
  body: ReadableStream<Uint8Array>,
  { bytesMax, onProgress }: { bytesMax: number; onProgress?: () => void },
): Promise<Uint8Array> {
  // Do not collect chunks in an array. The server controls their size, and a 1-byte chunk costs
  // hundreds of bytes.
  const writer = new ByteWriter();
  for await (const chunk of body) {
    onProgress?.();
    if (writer.raw(chunk).lengthBytes > bytesMax) break;
  }
  return writer.copy();
}
