import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { consoleRoutes } from "./console.ts";

const FILES = {
  "index.html": new Uint8Array(gzipSync("<!DOCTYPE html>")),
  "main.js": new Uint8Array(gzipSync("run()")),
};

Deno.test("The console's files are compressed for those who can read that", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const plain = await app.request("/");
  assert.equal(new TextDecoder().decode(await plain.bytes()), "<!DOCTYPE html>");
  const packed = await app.request("/main.js", { headers: { "accept-encoding": "br, gzip" } });
  assert.equal(packed.headers.get("content-encoding"), "gzip");
  assert.deepEqual(await packed.bytes(), FILES["main.js"]);
});

Deno.test("The console's files are sent again only if they have changed", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const etag = (await app.request("/main.js")).headers.get("etag")!;
  const headers = { "if-none-match": etag };
  assert.equal((await app.request("/main.js", { headers })).status, 304);
  assert.equal((await app.request("/", { headers })).status, 200);
});

Deno.test("The console's page may run only its own script", async () => {
  const app = consoleRoutes(() => Promise.resolve(FILES));
  const policy = (await app.request("/")).headers.get("content-security-policy")!;
  assert.match(policy, /default-src 'none'.*script-src 'self'/);
  assert.doesNotMatch(policy, /unsafe|\*|https?:/);
});

Deno.test("The console is built again for the next browser if that has failed", async () => {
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
