/**
 * A small in-process S3 server with the bucket `backups`. A test can add the quirks of a real
 * object store. It doesn't verify signatures or paginate listings.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { concatBytes } from "../../../world/bytes.ts";
import { elementsIn, textIn } from "../../../world/real/s3/xml.ts";
import { s3Environment } from "./s3_server.ts";

/** A request with its complete body. */
export interface FakeS3Request {
  method: string;
  /** The object key. Empty for a request on the bucket itself. */
  key: string;
  query: URLSearchParams;
  headers: Headers;
  body: Uint8Array;
  /** Whether the request uses virtual-hosted-style addressing. */
  isVirtual: boolean;
  /** Whether the object exists. */
  exists: boolean;
}

/** Overrides the server's response, or returns nothing to use the default. */
export type Quirk = (request: FakeS3Request) => Response | false | undefined;

/** Returns an S3 error response. */
export function s3ErrorResponse(status: number, code: string, message = ""): Response {
  const xml = `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
  return new Response(xml, { status });
}

/** The fake server. A test may modify its fields. */
export class FakeS3 implements AsyncDisposable {
  readonly objects: Map<string, Uint8Array> = new Map();
  readonly requests: FakeS3Request[] = [];
  /** The client port of each connection. */
  readonly clientPorts: Set<number> = new Set();
  /** The bucket's configuration as XML, by subresource, such as `versioning`. */
  readonly configuration: Record<string, string> = {};
  readonly port: number;
  /** Environment variables that point an object store at this server. */
  readonly environment: Record<string, string>;
  quirk: Quirk;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  readonly #parts = new Map<string, Uint8Array[]>();

  constructor(quirk: Quirk = () => undefined, tls?: Deno.TlsCertifiedKeyPem) {
    this.quirk = quirk;
    const listen = { hostname: "127.0.0.1", port: 0, onListen() {}, ...tls };
    this.#server = Deno.serve(listen, (request, { remoteAddr }) => {
      this.clientPorts.add(remoteAddr.port);
      return this.#handle(request);
    });
    this.port = this.#server.addr.port;
    this.environment = s3Environment(`${tls ? "https" : "http"}://127.0.0.1:${this.port}`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }

  async #handle(raw: Request): Promise<Response> {
    const { headers, method } = raw;
    const url = new URL(raw.url);
    const isVirtual = url.hostname.startsWith("backups.");
    const key = decodeURIComponent(url.pathname).slice(isVirtual ? 1 : "/backups/".length);
    const request = {
      method,
      key,
      query: url.searchParams,
      headers: new Headers(headers),
      body: await raw.bytes(),
      isVirtual,
      exists: this.objects.has(key),
    };
    this.requests.push(request);
    return this.quirk(request) || (key === "" ? this.#bucket(request) : this.#object(request));
  }

  #bucket(request: FakeS3Request): Response {
    const { method, query } = request;
    if (method === "HEAD") return new Response();
    if (query.has("delete")) return this.#deleteMany(request);
    if (!query.has("list-type")) {
      const xml = this.configuration[[...query.keys()][0]!];
      return xml === undefined ? s3ErrorResponse(404, "NoSuchConfiguration") : new Response(xml);
    }
    const contents = [...this.objects.keys()].sort()
      .filter((key) => key.startsWith(query.get("prefix")!))
      .map((key) => `<Contents><Key>${key}</Key></Contents>`);
    return new Response(`<ListBucketResult>${contents.join("")}</ListBucketResult>`);
  }

  #deleteMany({ body, headers }: FakeS3Request): Response {
    if (headers.get("content-md5") !== createHash("md5").update(body).digest("base64")) {
      return s3ErrorResponse(400, "InvalidRequest", "Content-MD5 is required");
    }
    const results = elementsIn(new TextDecoder().decode(body), "Object").map((one) => {
      this.objects.delete(textIn(one, "Key"));
      return `<Deleted>${one}</Deleted>`;
    });
    return new Response(`<DeleteResult>${results.join("")}</DeleteResult>`);
  }

  #object(request: FakeS3Request): Response {
    const { body, key, method, query } = request;
    if (method === "GET" || method === "HEAD") return this.#read(request);
    if (method === "DELETE") {
      (query.has("uploadId") ? this.#parts : this.objects).delete(key);
      return new Response(null, { status: 204 });
    }
    if (query.has("uploads")) {
      this.#parts.set(key, []);
      return new Response("<Result><UploadId>id</UploadId></Result>");
    }
    if (!query.has("partNumber")) return this.#write(request);
    this.#parts.get(key)!.push(body);
    return new Response("", { headers: { etag: '"0"' } });
  }

  #write({ body, exists, headers, key, query }: FakeS3Request): Response {
    if (exists && headers.has("if-none-match")) return s3ErrorResponse(412, "PreconditionFailed");
    const source = headers.get("x-amz-copy-source")?.slice("/backups/".length);
    const whole = query.has("uploadId") ? concatBytes(this.#parts.get(key)!) : body;
    const bytes = source === undefined ? whole : this.objects.get(decodeURIComponent(source));
    if (bytes === undefined) return s3ErrorResponse(404, "NoSuchKey");
    this.objects.set(key, bytes);
    return new Response();
  }

  /** Serves a GET. It ignores the Range header, which HTTP allows. */
  #read({ key }: FakeS3Request): Response {
    const bytes = this.objects.get(key);
    if (bytes === undefined) return s3ErrorResponse(404, "NoSuchKey");
    return new Response(bytes.slice(), { headers: { "last-modified": new Date().toUTCString() } });
  }
}
