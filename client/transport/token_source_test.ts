import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { Bench } from "../../tests/helpers/client/client_bench.ts";
import { sleep } from "../../world/clock.ts";
import type { ClientOptions } from "./client_options.ts";
import { TokenSource } from "./token_source.ts";

const OK = "HTTP/1.1 200 OK\r\n\r\n{}";
const REFUSED = 'HTTP/1.1 401 No\r\n\r\n{"code":"unauthenticated","detail":"the token expired"}';

/** Returns an unsigned token that is valid for 20 seconds. */
function tokenAt(nowMs: number): string {
  const claims = JSON.stringify({ iat: nowMs / 1000, exp: nowMs / 1000 + 20 });
  return `eyJh.${btoa(claims).replaceAll("=", "")}.secret`;
}

Deno.test("TokenSource renews once after half of the lifetime, also if the local clock is behind", async () => {
  for (const behindMs of [0, 3_600_000]) {
    const bench = new Bench();
    const { clock } = bench;
    let calls = 0;
    const token = () => (calls++, tokenAt(clock.wallMs() + behindMs));
    const tokens = TokenSource.of({ token }, { clock, timeoutMs: 1000 })!;
    for (const [delayMs, expected] of [[0, 1], [9900, 1], [200, 2], [200, 2]] as const) {
      await bench.run(sleep(clock, delayMs));
      await bench.run(Promise.all([tokens.get(), tokens.get()]));
      strictEqual(calls, expected);
    }
  }
});

Deno.test("TokenSource keeps its token while the provider hangs, and recovers", async () => {
  const bench = new Bench();
  const { clock } = bench;
  let isHung = false;
  const token = () => isHung ? new Promise<string>(() => {}) : tokenAt(clock.wallMs());
  const tokens = TokenSource.of({ token }, { clock, timeoutMs: 1000 })!;
  const first = await tokens.get();
  isHung = true;
  await bench.run(sleep(clock, 11_000));
  strictEqual(tokens.current(), first);
  await bench.run(sleep(clock, 10_000));
  strictEqual(await bench.run(tokens.get()), first);
  strictEqual(tokens.explain("no"), "no (token renewal failed: timed out after 1000 ms)");
  isHung = false;
  await bench.run(sleep(clock, 1100));
  strictEqual(await tokens.get(), tokenAt(clock.wallMs()));
});

Deno.test("WalrusClient.connect() rejects an unusable token without quoting it", async () => {
  const cases: [ClientOptions, RegExp][] = [
    [{ token: "secret\r\nhost: a" }, /expected only the token/],
    [{ token: "\n" }, /the token is empty/],
    [{ token: "secret", password: "secret" }, /only one of/],
    [{ tokenFile: tokenAt(0) }, /but got a token/],
  ];
  for (const [options, reason] of cases) {
    await rejects((await Bench.make()).connect(options), ({ message }: Error) => {
      doesNotMatch(message, /secret/);
      return reason.test(message);
    });
  }
});

Deno.test("WalrusClient keeps pipelined requests in order, and on one node, across tokens", async () => {
  const bench = await Bench.make();
  const { clock } = bench;
  const client = await bench.connect({ token: () => tokenAt(clock.wallMs() - 19_000) });
  await bench.run(client.register("t"));
  const texts = Array.from({ length: 5000 }, (_, i) => `${i}`);
  await bench.run(
    Promise.all(texts.map((text, i) => sleep(clock, i * 0.7).then(() => client.put("t", text)))),
  );
  deepStrictEqual(bench.a.texts("t"), texts);
  strictEqual(new Set(bench.a.requests.filter((text) => text.startsWith("AUTH @token "))).size, 4);
});

Deno.test("WalrusClient retries a refused request with a new token, and otherwise reports the reason", async () => {
  const bench = await Bench.make();
  let calls = 0;
  const client = await bench.connect({ token: () => `${tokenAt(bench.clock.wallMs())}${++calls}` });
  bench.a.httpResponse = () => calls === 1 ? REFUSED : OK;
  deepStrictEqual(await bench.run(client.http("POST /v1/topics")), {});
  bench.a.httpResponse = () => REFUSED;
  for (let i = 0; i < 5; i++) {
    await rejects(bench.run(client.http("POST /v1/topics")), {
      code: "unauthenticated",
      message: "the token expired",
    });
  }
  strictEqual(calls, 2);
});

Deno.test("WalrusClient ends a long poll before its token, and follows no redirect", async () => {
  const bench = await Bench.make();
  const heard: string[] = [];
  const client = await bench.connect({ token: tokenAt(bench.clock.wallMs()) });
  for (const node of bench.nodes) {
    node.httpResponse = (
      _,
      head,
    ) => (heard.push(head), "HTTP/1.1 307 Moved\r\nLocation: http://b:9091/\r\n\r\n");
  }
  await rejects(bench.run(client.http("GET /v1/a?waitMs=60000&b=1")), /status 307/);
  strictEqual(heard.length, 1);
  match(heard[0]!, /waitMs=9\d{3}&b=1/);
});

Deno.test("WalrusClient.close() waits for a renewal in the background", async () => {
  const bench = await Bench.make();
  const { clock } = bench;
  let loads = 0;
  const token = () => sleep(clock, 500).then(() => (loads++, tokenAt(clock.wallMs())));
  const client = await bench.connect({ token });
  await bench.run(sleep(clock, 11_000));
  await bench.run(client.register("t"));
  strictEqual(loads, 1);
  strictEqual(await bench.run(client.close().then(() => loads)), 2);
});
