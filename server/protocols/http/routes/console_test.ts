import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { consoleRoutes } from "./console.ts";

const FILES = {
  "index.html": new Uint8Array(gzipSync("<!DOCTYPE html>")),
  "main.js": new Uint8Array(gzipSync("run()")),
};

Deno.test("Console assets are compressed for clients that accept compression", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const plain = await app.request("/");
  assert.equal(new TextDecoder().decode(await plain.bytes()), "<!DOCTYPE html>");
  const packed = await app.request("/main.js", { headers: { "accept-encoding": "br, gzip" } });
  assert.equal(packed.headers.get("content-encoding"), "gzip");
  assert.deepEqual(await packed.bytes(), FILES["main.js"]);
  const refused = await app.request("/main.js", { headers: { "accept-encoding": "gzip;q=0, br" } });
  assert.equal(refused.headers.get("content-encoding"), null);
});

Deno.test("Console assets are resent only if they have changed", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const etag = (await app.request("/main.js")).headers.get("etag")!;
  const headers = { "if-none-match": etag };
  assert.equal((await app.request("/main.js", { headers })).status, 304);
  assert.equal((await app.request("/", { headers })).status, 200);
  assert.equal((await app.request("/", { headers: { "if-none-match": "*" } })).status, 304);
  assert.match(etag, /^W\//);
});

Deno.test("The console's content security policy allows only its own script", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const policy = (await app.request("/")).headers.get("content-security-policy")!;
  assert.match(policy, /default-src 'none'.*script-src 'self'/);
  assert.doesNotMatch(policy, /unsafe|\*|https?:/);
});

Deno.test("A failed console build is retried on the next request", async () => {
  let tries = 0;
  const app = consoleRoutes(() => {
    return ++tries === 1 ? Promise.reject(new Error("no bundler")) : Promise.resolve(FILES);
  });
  app.onError(() => new Response(null, { status: 500 }));
  assert.equal((await app.request("/")).status, 500);
  assert.equal((await app.request("/")).status, 200);
  await app.request("/main.js");
  assert.equal(tries, 2);
});
