/**
 * Serves the files of the web console.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { ConsoleFiles } from "../../../common/mod.ts";
import { HttpError } from "../common/problems.ts";
import { type App, newApp } from "../common/routes.ts";
import type { RequestHead } from "../common/exchange.ts";
import { tagsIn } from "../common/versions.ts";

const TYPES: Readonly<Record<string, string>> = {
  css: "text/css; charset=utf-8",
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  json: "application/json",
  svg: "image/svg+xml",
};

/** The page may load resources and send requests only to this node, and may not be framed. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");

/** The files that `console/build.ts` creates beside the page. */
const ASSETS: readonly string[] = ["docs.json", "icon.svg", "main.css", "main.js"];

/**
 * A prepared console file. Built once and never copied, because unauthenticated clients can request
 * it at any rate.
 */
interface ServedFile {
  readonly etag: string;
  readonly gzipped: Uint8Array<ArrayBuffer>;
  readonly plain: Uint8Array<ArrayBuffer>;
}

/**
 * A response backed by a shared buffer. It has no body stream, which would copy the buffer. Read it
 * with {@link bytes}.
 */
class SharedResponse extends Response {
  readonly #shared: Uint8Array<ArrayBuffer>;

  constructor(shared: Uint8Array<ArrayBuffer>, headers: Headers) {
    super(null, { headers });
    this.#shared = shared;
  }

  override bytes(): Promise<Uint8Array<ArrayBuffer>> {
    return Promise.resolve(this.#shared);
  }
}

/**
 * Creates the console routes. `load` runs on the first request, and again on the next one if it
 * fails.
 */
export function consoleRoutes(load: () => Promise<ConsoleFiles>): App {
  const app = newApp();
  let loading: Promise<ReadonlyMap<string, ServedFile>> | null = null;
  const files = () =>
    loading ??= load().then(servedFiles).catch((error) => {
      loading = null;
      throw error;
    });
  const respond = async (request: RequestHead, name: string) => {
    const file = (await files()).get(name);
    if (file === undefined) throw new HttpError(404, "notFound", `console file ${name} not found`);
    return responseWith(file, request, name);
  };
  app.get("/", ({ req }) => respond(req.raw, "index.html"));
  for (const name of ASSETS) app.get(`/${name}`, ({ req }) => respond(req.raw, name));
  return app;
}

async function servedFiles(files: ConsoleFiles): Promise<ReadonlyMap<string, ServedFile>> {
  const served = Object.entries(files).map(async ([name, gzipped]) => {
    const etag = `"${createHash("sha256").update(gzipped).digest("base64url")}"`;
    const decompressed = new Blob([gzipped]).stream().pipeThrough(new DecompressionStream("gzip"));
    return [name, { etag, gzipped, plain: await new Response(decompressed).bytes() }] as const;
  });
  return new Map(await Promise.all(served));
}

function responseWith(
  { etag, gzipped, plain }: ServedFile,
  request: RequestHead,
  name: string,
): Response {
  const headers = new Headers({
    // The browser revalidates each time and downloads the file only if it has changed.
    "cache-control": "no-cache",
    "content-security-policy": CONTENT_SECURITY_POLICY,
    "content-type": TYPES[name.split(".").at(-1)!]!,
    // The tag is weak, because it stands for both encodings.
    "etag": `W/${etag}`,
    "referrer-policy": "no-referrer",
    "vary": "accept-encoding",
  });
  const known = tagsIn(request.headers.get("if-none-match")?.replaceAll("W/", "") ?? "");
  if (known.includes("*") || known.includes(tagsIn(etag)[0]!)) {
    return new Response(null, { status: 304, headers });
  }
  const acceptsGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(
    request.headers.get("accept-encoding") ?? "",
  );
  if (acceptsGzip) headers.set("content-encoding", "gzip");
  return new SharedResponse(acceptsGzip ? gzipped : plain, headers);
}
