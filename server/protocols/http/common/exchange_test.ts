/** Compares the substitutes with the runtime's `Headers` and `Request`. */

import assert from "node:assert/strict";
import fc from "fast-check";
import { fake } from "../../../../tests/helpers/fake.ts";
import { HeaderFields, LazyRequest, type RouteRequest } from "./exchange.ts";
import type { RequestBody } from "./request_body.ts";

const NAMES = ["cookie", "Cookie", "X-Team", "x-team", "AUTHORIZATION", "constructor", "__proto__"];
const URL = "http://db1/v1/topics?a=b";

Deno.test("HeaderFields behaves like Headers, whatever the case of a name", async () => {
  const step = fc.tuple(
    fc.constantFrom("set", "append", "delete"),
    fc.constantFrom(...NAMES.filter((name) => name !== "__proto__")),
    fc.constantFrom("a", "b=c"),
  );
  await fc.assert(fc.property(fc.array(step), (steps) => {
    const [fields, headers] = [new HeaderFields({}), new Headers()];
    for (const [method, name, value] of steps) {
      // Only responses append, and never to a cookie.
      if (method === "append" && /cookie/i.test(name)) continue;
      for (const each of [fields, headers]) each[method](name, value);
    }
    for (const name of NAMES) {
      assert.deepEqual(
        [fields.get(name), fields.has(name)],
        [headers.get(name), headers.has(name)],
      );
    }
    assert.deepEqual(new Map(fields), new Map(headers));
  }));
});

function pairOf(method: string, content: Uint8Array<ArrayBuffer>) {
  const headers = { "x-team": "a", cookie: "walrus-0=secret" };
  const body = fake<RequestBody>({
    stream: new Blob([content]).stream(),
    readAll: () => Promise.resolve(content),
    abort: () => {},
  });
  const hasBody = method !== "GET" && method !== "HEAD";
  return [
    new LazyRequest(body, { method, url: URL, headers: new HeaderFields({ ...headers }) }),
    new Request(URL, { method, headers, ...hasBody && { body: content } }),
  ] as const;
}

Deno.test("LazyRequest behaves like Request in each member that Hono and the routes use", async () => {
  const reads: ((request: LazyRequest | Request) => unknown)[] = [
    ({ method, signal, url }) => [method, signal.aborted, url],
    ({ headers }) => [headers.get("X-Team"), headers.has("X-Team"), headers.get("missing")],
    ({ headers }) => [headers.delete("Cookie"), headers.get("cookie"), [...headers]],
    (request) => request.text(),
    (request) => request.arrayBuffer(),
    ({ body }) => body && new Response(body).bytes(),
  ];
  const contents = [[], [0x61], [0xef, 0xbb, 0xbf, 0x61], [0xc3, 0xa9]];
  for (const method of ["GET", "HEAD", "POST", "DELETE"]) {
    for (const content of contents) {
      for (const read of reads) {
        const [lazy, real] = pairOf(method, Uint8Array.from(content));
        assert.deepEqual(await read(lazy), await read(real), `${method} ${content}: ${read}`);
      }
    }
  }
});

Deno.test("LazyRequest.signal is aborted after the end, also if it is created later", () => {
  const [[early], [late]] = [pairOf("GET", new Uint8Array()), pairOf("GET", new Uint8Array())];
  const { signal } = early;
  for (const request of [early, late]) request.end();
  assert.deepEqual([signal.aborted, late.signal.aborted], [true, true]);
});

/** Never called. The type check fails if a route could use a member that doesn't work. */
export function useMissingMembers(request: RouteRequest): void {
  // @ts-expect-error The substitute has no `json`.
  request.raw.json();
  // @ts-expect-error Hono's `json` would skip the limit on values.
  request.json();
  // @ts-expect-error The substitute can't be cloned.
  request.raw.clone();
  // @ts-expect-error Its headers have no `keys`.
  request.raw.headers.keys();
}

Deno.test("LazyRequest.text() refuses invalid UTF-8, which arrayBuffer() keeps", async () => {
  const latin1 = Uint8Array.of(0x4d, 0xfc);
  await assert.rejects(pairOf("POST", latin1)[0].text(), { status: 400 });
  assert.deepEqual(new Uint8Array(await pairOf("POST", latin1)[0].arrayBuffer()), latin1);
});
