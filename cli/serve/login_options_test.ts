import assert from "node:assert/strict";
import { issuersOf } from "./login_options.ts";

const TWO = {
  "oidc.issuer": "https://id.test,pods=http://[::1]:80",
  "oidc.audience": "a,b,pods=c",
};

Deno.test("issuersOf() prefers a value for one issuer to those for all", () => {
  const issuers = issuersOf({ ...TWO, "oidc.ca": "pods=/ca.crt" });
  assert.deepEqual(issuers.map(({ audiences, caFile, name }) => [name, audiences, caFile]), [
    ["oidc", ["a", "b"], undefined],
    ["pods", ["c"], "/ca.crt"],
  ]);
});

Deno.test("issuersOf() rejects settings that would let strangers in", () => {
  const one = (url: string) => ({ "oidc.issuer": url, "oidc.audience": "a" });
  const cases: [Record<string, string>, RegExp][] = [
    [{ "oidc.audience": "a" }, /requires --oidc-issuer/],
    [{ "oidc.issuer": "https://id.test" }, /requires --oidc-audience/],
    [one("http://id.test"), /only on loopback/],
    [one("http://127.0.0.1.evil.test"), /only on loopback/],
    [one("group=https://id.test"), /reserved/],
    [one("https://a.test,https://b.test"), /its own name/],
    [{ ...TWO, "oidc.keys": "http://id.test/keys" }, /only on loopback/],
    [{ ...TWO, "oidc.ca": "pod=ca.crt" }, /requires --oidc-issuer pod=/],
    [{ ...TWO, "oidc.provider.token.file": "token" }, /several issuers/],
  ];
  for (const [values, error] of cases) assert.throws(() => issuersOf(values), error);
});

Deno.test("issuersOf() accepts an http issuer only if nothing is fetched from it", () => {
  const url = "http://adfs.test/adfs/services/trust";
  const values = {
    "oidc.issuer": url,
    "oidc.audience": "a",
    "oidc.keys": "https://adfs.test/keys",
  };
  assert.equal(issuersOf(values)[0]!.url, url);
  const changes: Record<string, string>[] = [
    { "oidc.keys": "http://adfs.test/keys" },
    { "oidc.issuer": "http://user:secret@adfs.test" },
    { "oidc.cli.client.id": "cli" },
    { "oidc.client.id": "console", "oidc.console.url": "https://walrus.test/" },
  ];
  for (const change of changes) {
    assert.throws(() => issuersOf({ ...values, ...change }), /only on loopback/);
  }
});
