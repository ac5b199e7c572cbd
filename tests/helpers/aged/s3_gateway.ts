/**
 * Serves an {@link ObjectStore} over the S3 API as the bucket `backups`, so that real nodes can use
 * a generated bucket. It supports pagination, ranges, sizes and timestamps. It doesn't verify
 * signatures or store checksums.
 *
 * @module
 */

import { concatBytes, type ObjectStore, ObjectStoreError } from "../../../world/mod.ts";
import { elementsIn, textIn } from "../../../world/real/s3/xml.ts";
import { s3ErrorResponse } from "../world/fake_s3.ts";
import { s3Environment } from "../world/s3_server.ts";

const DATES_MAX = 100_000;

/** A running server. */
export interface S3Gateway extends AsyncDisposable {
  /** Environment variables with which a node or a restore can use `s3://backups`. */
  readonly environment: Record<string, string>;
}

/** Starts the server in this process. */
export function serveAsS3(store: ObjectStore): S3Gateway {
  const uploads = new Map<string, Uint8Array[]>();
  const dates = new Map<number, string>();
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname, searchParams: query } = new URL(request.url);
    const name = decodeURIComponent(pathname).slice("/backups/".length);
    const asked = { name, query, request, body: await request.bytes() };
    try {
      if (name === "") return await responseForBucket(store, { ...asked, dates });
      if (request.method === "GET" || request.method === "HEAD") return await read(store, asked);
      return await write(store, { ...asked, uploads });
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      if (error.kind === "exists") return s3ErrorResponse(412, "PreconditionFailed");
      return error.kind === "missing"
        ? s3ErrorResponse(404, "NoSuchKey")
        : s3ErrorResponse(500, "InternalError");
    }
  });
  return {
    environment: s3Environment(`http://127.0.0.1:${server.addr.port}`),
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}

interface Asked {
  readonly name: string;
  readonly query: URLSearchParams;
  readonly request: Request;
  readonly body: Uint8Array;
}

async function responseForBucket(
  store: ObjectStore,
  { body, dates, query, request }: Asked & { dates: Map<number, string> },
): Promise<Response> {
  if (request.method === "HEAD") return new Response();
  if (query.has("delete")) {
    const objects = elementsIn(new TextDecoder().decode(body), "Object");
    await store.deleteMany(objects.map((one) => textIn(one, "Key")));
    const results = objects.map((one) => `<Deleted>${one}</Deleted>`);
    return new Response(`<DeleteResult>${results.join("")}</DeleteResult>`);
  }
  if (!query.has("list-type")) return s3ErrorResponse(404, "NoSuchConfiguration");
  const prefix = query.get("prefix") ?? "";
  const listing = (parts: string[]) =>
    new Response(`<ListBucketResult>${parts.join("")}</ListBucketResult>`);
  if (query.has("delimiter")) {
    const names = await store.prefixes(prefix);
    return listing(
      names.map((name) => `<CommonPrefixes><Prefix>${prefix}${name}/</Prefix></CommonPrefixes>`),
    );
  }
  const { hasMore, objects } = await store.list(prefix, { after: query.get("start-after") ?? "" });
  return listing([
    `<IsTruncated>${hasMore}</IsTruncated>`,
    ...objects.map(({ lengthBytes, modifiedMs, name }) =>
      `<Contents><Key>${name}</Key><LastModified>${dateText(dates, modifiedMs)}</LastModified>` +
      `<Size>${lengthBytes}</Size></Contents>`
    ),
  ]);
}

/**
 * Formats a timestamp, with a cache. Otherwise formatting would dominate a listing of millions of
 * objects.
 */
function dateText(dates: Map<number, string>, ms: number): string {
  if (dates.size > DATES_MAX) dates.clear();
  if (!dates.has(ms)) dates.set(ms, new Date(ms).toISOString());
  return dates.get(ms)!;
}

async function read(store: ObjectStore, { name, request }: Asked): Promise<Response> {
  const head = await store.head(name);
  if (head === null) return s3ErrorResponse(404, "NoSuchKey");
  const { lengthBytes, modifiedMs } = head;
  const headers = { "last-modified": new Date(modifiedMs).toUTCString() };
  if (request.method === "HEAD") {
    return new Response(null, { headers: { ...headers, "content-length": `${lengthBytes}` } });
  }
  const [, first = "0", last = ""] = /bytes=(\d*)-(\d*)/.exec(request.headers.get("range") ?? "") ??
    [];
  const start = first === "" ? Math.max(0, lengthBytes - Number(last)) : Number(first);
  const end = first === "" || last === "" ? lengthBytes : Math.min(lengthBytes, Number(last) + 1);
  if (lengthBytes === 0) return new Response("", { headers });
  if (start >= end) return s3ErrorResponse(416, "InvalidRange");
  const { bytes } = await store.get(name, { start, length: end - start });
  const range = { "content-range": `bytes ${start}-${end - 1}/${lengthBytes}` };
  return new Response(bytes as Uint8Array<ArrayBuffer>, {
    status: 206,
    headers: { ...headers, ...range },
  });
}

async function write(
  store: ObjectStore,
  { body, name, query, request: { headers, method }, uploads }: Asked & {
    uploads: Map<string, Uint8Array[]>;
  },
): Promise<Response> {
  if (query.has("uploads")) {
    const id = crypto.randomUUID();
    uploads.set(id, []);
    return new Response(`<Result><UploadId>${id}</UploadId></Result>`);
  }
  const id = query.get("uploadId") ?? "";
  const parts = uploads.get(id);
  if (query.has("partNumber")) {
    parts![Number(query.get("partNumber")) - 1] = body;
    return new Response("", { headers: { etag: '"0"' } });
  }
  uploads.delete(id);
  if (method === "DELETE") {
    if (id === "") await store.delete(name);
    return new Response(null, { status: 204 });
  }
  const source = headers.get("x-amz-copy-source")?.slice("/backups/".length);
  const isCreateOnly = headers.has("if-none-match");
  if (source !== undefined) await store.copy(decodeURIComponent(source), name);
  else await store.put(name, parts === undefined ? body : concatBytes(parts), { isCreateOnly });
  return new Response();
}
