import assert from "node:assert/strict";
import fc from "fast-check";
import { urlOf } from "./request_target.ts";

function parse(url: string, host = "db1:8080", ...more: string[]) {
  return urlOf({ url, headers: { host }, rawHeaders: ["Host", host, ...more] });
}

Deno.test("urlOf() accepts what browsers and HTTP libraries send", () => {
  const targets = [
    "/",
    "/v1/topics/a.b..c/messages?offset=0&search=../%41\\",
    "/v1/groups/my%20group%2Fa%2Db",
    "/v1/topics/t/keys/%61%00",
    "/v1/topics/t/keys/.%2Fsrc%2F.%2Fa.ts",
  ];
  for (const host of ["db1", "db_1.example.com.:80", "10.0.0.1:9091", "[::1]:8080"]) {
    for (const target of targets) {
      assert.equal(parse(target, host), new URL(`http://${host}${target}`).href);
    }
  }
  assert.equal(parse("http://db2:1/ready"), "http://db2:1/ready");
  assert.equal(parse("HTTPS://db2?a"), "http://db2/?a");
  assert.equal(urlOf({ url: "/ready", headers: {}, rawHeaders: [] }), "http://localhost/ready");
});

Deno.test("urlOf() rejects a Host that is more than a host and a port", () => {
  for (const host of ["a/v1/topics#", "a\\v1", "a?", "a#", "u@a", "", "a:b", "a b", "a:99999"]) {
    assert.match(String(parse("/ready", host)), /invalid Host/, host);
  }
  assert.match(String(parse("http://a\\v1/ready")), /invalid Host/);
});

Deno.test("urlOf() rejects a target that a proxy could read as another path", () => {
  const targets = [
    "/v1/topics/events/../vault",
    "/v1/topics/events/%2E%2e/vault",
    "/v1/topics/events/..\\vault",
    "/v1/topics/./vault",
    "/v1/topics/vault/queues/q%2F..%2F..%2F..%2Fevents/acquire",
    "/v1/topics/vault#/ready",
    "/v1/topics/%76ault",
    "/v1/%75sers",
    "*",
    "http:/v1/topics",
  ];
  for (const target of targets) assert.match(String(parse(target)), /invalid path/, target);
});

Deno.test("urlOf() rejects a second Host or Authorization", () => {
  assert.match(String(parse("/", "a", "HOST", "b")), /repeated header host/);
  const twice = ["Authorization", "a", "authorization", "b"];
  assert.match(String(parse("/", "a", ...twice)), /repeated header authorization/);
});

Deno.test("urlOf() never changes the path of a request that it accepts", async () => {
  const pieces = fc.constantFrom(..."/ / / \\ . .. %2e %2f # ? @ : a v1 \t".split(" "));
  const text = fc.array(pieces, { maxLength: 7 }).map((all) => all.join(""));
  await fc.assert(fc.property(text, fc.oneof(fc.constant("a"), text), (path, host) => {
    const url = parse(`/${path}`, host);
    if (typeof url === "string") assert.equal(new URL(url).pathname, `/${path}`.split("?")[0]);
  }));
});
