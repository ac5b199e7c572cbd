import assert from "node:assert/strict";
import { Bench } from "../../tests/helpers/client/client_bench.ts";
import { parseEndpoints } from "./addresses.ts";
import { WalrusClient } from "../client.ts";

Deno.test("parseEndpoints() accepts nodes or URLs", () => {
  const parse = (...texts: string[]) => parseEndpoints(texts).map(({ address }) => address);
  assert.deepEqual(parse("a:1", "b:2"), [{ host: "a", port: 1 }, { host: "b", port: 2 }]);
  assert.deepEqual(parse("https://a/walrus"), [{ host: "a", port: 443 }]);
  assert.deepEqual(parse("http://[::1]"), [{ host: "::1", port: 80 }]);
  assert.throws(() => parse("https://a", "http://b"), /different kinds/);
  assert.throws(() => parse("https://ann:secret@a"), /^(?!.*secret).*without credentials/);
});

Deno.test("WalrusClient.connect() never drops TLS for an http:// URL", () =>
  assert.rejects(WalrusClient.connect("http://a", { tls: {} }), /use https/));

Deno.test("WalrusClient sends a proxy its host and prefix, and shortens long polls", async () => {
  const bench = await Bench.make();
  let lastHead = "";
  bench.a.httpResponse = (_, head) => {
    lastHead = head;
    return 'HTTP/1.1 200 OK\r\n\r\n{"user":null}';
  };
  const client = await bench.connect({}, ["http://a:9091/walrus/"]);
  await bench.run(client.http("GET /v1/x?waitMs=60000"));
  assert.match(lastHead, /^GET \/walrus\/v1\/x\?waitMs=45000 .*host: a:9091\r\nsec-walrus-client/s);
  bench.a.httpResponse = () => "HTTP/1.1 200 OK\r\n\r\n<html>";
  await assert.rejects(bench.connect({}, ["http://a:9091"]), /ConnectError.*a Walrus node\?/);
});
