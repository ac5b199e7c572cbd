/**
 * A minimal S3 server for benchmarks. It counts requests, and stores only the end of large objects,
 * which contains the index. A real server on the same host would compete with the nodes for disk
 * and CPU. It prints its port. `GET /counts` returns the request counts by method and prefix.
 *
 * @module
 */

import { concatBytes } from "../../world/mod.ts";
import { print } from "../../world/real/mod.ts";

const KEPT_BYTES = 128 * 1024;

interface Kept {
  end: Uint8Array<ArrayBuffer>;
  length: number;
}

async function keep(request: Request): Promise<Kept> {
  const keptBytes = /\/(segments|tail)\//.test(request.url) ? KEPT_BYTES : Infinity;
  const chunks: Uint8Array[] = [];
  let length = 0;
  let droppedBytes = 0;
  for await (const chunk of request.body ?? []) {
    chunks.push(chunk);
    length += chunk.length;
    while (length - droppedBytes - chunks[0]!.length > keptBytes) {
      droppedBytes += chunks.shift()!.length;
    }
  }
  return { end: concatBytes(chunks) as Kept["end"], length };
}

function serve(): Deno.HttpServer<Deno.NetAddr> {
  const objects = new Map<string, Kept & { time: Date }>();
  const uploads = new Map<string, Kept>();
  const counts: Record<string, number> = {};
  const list = (query: URLSearchParams) => {
    const [prefix, after] = [query.get("prefix")!, query.get("start-after") ?? ""];
    const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && key > after).sort();
    const rows = keys.slice(0, 1000).map((key) =>
      `<Contents><Key>${key}</Key><Size>${objects.get(key)!.length}</Size>` +
      `<LastModified>${objects.get(key)!.time.toISOString()}</LastModified></Contents>`
    );
    const more = `<IsTruncated>${keys.length > 1000}</IsTruncated>`;
    return new Response(`<ListBucketResult>${more}${rows.join("")}</ListBucketResult>`);
  };
  const write = async (request: Request, { key, id }: { key: string; id: string | null }) => {
    const kept = await keep(request);
    const before = uploads.get(id!);
    if (id !== null && request.method === "PUT") {
      uploads.set(id, { ...kept, length: (before?.length ?? 0) + kept.length });
      return new Response(null, { headers: { etag: "1" } });
    }
    uploads.delete(id!);
    if (request.headers.has("if-none-match") && objects.has(key)) {
      return new Response(null, { status: 412 });
    }
    objects.set(key, { ...before ?? kept, time: new Date() });
    return new Response();
  };
  const read = ({ headers: asked, method }: Request, key: string) => {
    if (!objects.has(key)) return new Response("<Code>NoSuchKey</Code>", { status: 404 });
    const { end, length, time } = objects.get(key)!;
    const headers = { "content-length": `${length}`, "last-modified": time.toUTCString() };
    if (method === "HEAD") return new Response(null, { headers });
    const range = { "content-range": `bytes ${length - end.length}-${length - 1}/${length}` };
    return new Response(end, { headers: asked.has("range") ? range : {} });
  };
  const onError = () => new Response(null, { status: 500 }); // a node was killed during an upload
  return Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {}, onError }, (request) => {
    const { pathname, searchParams: query } = new URL(request.url);
    const { method } = request;
    if (pathname === "/counts") return Response.json(counts);
    const key = decodeURIComponent(pathname).split("/").slice(2).join("/");
    const kind = query.has("list-type") ? "LIST" : `${method} ${key.split("/")[1] ?? ""}`.trim();
    counts[kind] = (counts[kind] ?? 0) + 1;
    if (key === "") return query.has("list-type") ? list(query) : new Response();
    if (query.has("uploads")) return new Response(`<UploadId>${crypto.randomUUID()}</UploadId>`);
    if (method === "GET" || method === "HEAD") return read(request, key);
    const id = query.get("uploadId");
    if (method !== "DELETE") return write(request, { key, id });
    if (id === null) objects.delete(key);
    return new Response();
  });
}

print(`${serve().addr.port}`);
