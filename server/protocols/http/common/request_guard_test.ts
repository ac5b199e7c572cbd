import assert from "node:assert/strict";
import { isNodeName, rejectionOf } from "./request_guard.ts";

const OPTIONS = {
  isLocal: false,
  isOpen: true,
  loginOrigin: null,
  ownNames: ["logs.example.com"],
};

function codeOf(
  url: string,
  headers: Record<string, string> = {},
  { isOpen = true, method = "POST", loginOrigin = null as string | null } = {},
): string | undefined {
  return rejectionOf(new Request(url, { method, headers }), { ...OPTIONS, isOpen, loginOrigin })
    ?.code;
}

Deno.test("rejectionOf() allows all requests from non-browser clients and the node's own pages", () => {
  for (const host of ["127.0.0.1:8080", "[::1]:8080", "localhost:8080", "walrus", "10.0.0.7"]) {
    assert.equal(codeOf(`http://${host}/v1/topics`), undefined);
    const own = { origin: `http://${host}`, "sec-fetch-site": "same-origin" };
    assert.equal(codeOf(`http://${host}/v1/topics`, own), undefined);
    // Behind a TLS-terminating proxy.
    assert.equal(codeOf(`http://${host}/v1/topics`, { origin: `https://${host}` }), undefined);
  }
});

Deno.test("rejectionOf() allows the node's pages behind a proxy that rewrites the Host header", () => {
  const own = { origin: "https://logs.example.com", "sec-fetch-site": "same-origin" };
  assert.equal(codeOf("http://10.0.0.7:8080/v1/session", own, { isOpen: false }), undefined);
  assert.equal(codeOf("http://10.0.0.7:8080/v1/topics", own), undefined);
  // DNS rebinding may have pointed this name to the proxy.
  for (const origin of ["http://evil.example", "null"]) {
    const borrowed = { origin, "sec-fetch-site": "same-origin" };
    assert.equal(codeOf("http://10.0.0.7:8080/v1/topics", borrowed), "foreignOrigin", origin);
  }
});

Deno.test("rejectionOf() allows the origin where the user logged in, even without HTTPS", () => {
  // The headers that Chromium sends through nginx with its default configuration.
  const origin = "http://console.example.com";
  const own = { origin, "content-type": "application/json" };
  const url = "http://10.0.0.7:8080/v1/topics";
  const login = { isOpen: false, loginOrigin: origin };
  assert.equal(codeOf(url, own, login), undefined);
  assert.equal(codeOf(url, { origin }, { ...login, method: "DELETE" }), undefined);
  const others = { isOpen: false, loginOrigin: "http://evil.example" };
  assert.equal(codeOf(url, own, others), "foreignOrigin");
  assert.equal(codeOf(url, own, { isOpen: false }), "foreignOrigin");
  for (
    const type of ["", "text/plain; application/json", "multipart/form-data; x=y", " Text/Plain"]
  ) {
    assert.equal(codeOf(url, { origin, "content-type": type }, login), "foreignOrigin", type);
  }
  const crossSite = { ...own, "sec-fetch-site": "cross-site" };
  assert.equal(codeOf(url, crossSite, login), "foreignOrigin", "the browser says it");
});

Deno.test("rejectionOf() explains how to configure an open node behind a proxy", () => {
  const url = "http://10.0.0.7:8080/v1/topics";
  for (const origin of ["http://console.example.com", "http://localhost:3000"]) {
    const headers = { origin, "content-type": "application/json" };
    const rejection = rejectionOf(new Request(url, { method: "POST", headers }), OPTIONS);
    assert.match(rejection!.message, /HTTPS.*Host.*users add/);
  }
  const encrypted = { origin: "https://console.example.com", "sec-fetch-site": "same-origin" };
  assert.equal(codeOf(url, encrypted), undefined, "no page can have borrowed it");
});

Deno.test("rejectionOf() rejects cross-origin writes", () => {
  const url = "http://localhost:8080/v1/topics";
  for (const origin of ["http://evil.example", "http://localhost:3000", "null"]) {
    assert.equal(codeOf(url, { origin }), "foreignOrigin", origin);
    assert.equal(codeOf(url, { origin }, { isOpen: false }), "foreignOrigin", origin);
  }
  assert.equal(codeOf(url, { "sec-fetch-site": "cross-site" }), "foreignOrigin");
  assert.equal(codeOf(url, { "sec-fetch-site": "same-site" }), "foreignOrigin");
  // Cross-origin pages cannot read the response.
  assert.equal(codeOf(url, { origin: "http://evil.example" }, { method: "GET" }), undefined);
});

Deno.test("rejectionOf() rejects host names that may come from DNS rebinding", () => {
  const own = { origin: "http://evil.example:8080", "sec-fetch-site": "same-origin" };
  assert.equal(codeOf("http://evil.example:8080/", own), "unknownHost");
  assert.equal(codeOf("http://evil.example:8080/", {}, { method: "GET" }), "unknownHost");
  assert.equal(codeOf("http://localhost.evil.example/", {}, { method: "GET" }), "unknownHost");
  assert.equal(codeOf("http://logs.example.com/"), undefined);
  for (const host of ["walrus-0.walrus.logs.svc.cluster.local", "walrus.logs.svc", "db1.local"]) {
    assert.equal(codeOf(`http://${host}/`), undefined, host);
  }
  // The attack doesn't work if authentication is required.
  assert.equal(codeOf("http://evil.example:8080/", own, { isOpen: false }), undefined);
});

Deno.test("isNodeName() accepts other private host names only if the node is reachable from other hosts", () => {
  const ownNames = ["logs.example.com"];
  const names = (isLocal: boolean) =>
    [
      "127.0.0.1",
      "[::1]",
      "localhost",
      "a.localhost",
      "logs.example.com",
      "db1",
      "db1.local",
      "a.b",
    ]
      .filter((name) => isNodeName(name, { ownNames, isLocal }));
  const always = ["127.0.0.1", "[::1]", "localhost", "a.localhost", "logs.example.com"];
  assert.deepEqual(names(true), always);
  assert.deepEqual(names(false), [...always, "db1", "db1.local"]);
});

Deno.test("rejectionOf() accepts a proxy's host name only with a header that no page can set", () => {
  const url = "http://proxy.example.com/v1/topics";
  assert.equal(codeOf(url, { "sec-walrus-client": "1" }), undefined);
  assert.equal(codeOf(url, { "user-agent": "walrus-client" }), "unknownHost");
});
