import assert from "node:assert/strict";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { SignOn, type SignOnDeps } from "./sign_on.ts";

Deno.test("SignOn.finish() serves other hosts while one floods it with invented codes", async () => {
  const url = "https://id.test", answer = Promise.withResolvers<object>();
  let sent = Promise.withResolvers<string>();
  const provider = {
    config: { name: "oidc", url },
    discovery: { issuer: url, authorization_endpoint: url, token_endpoint: url },
    send: () => (sent.resolve("sent"), answer.promise),
  };
  const deps = {
    clock: new SimClock(),
    random: new SeededRandom("a"),
    clusterSecret: () => "a",
    keys: { provider },
  };
  const config = { clientId: "console", scopes: "openid", consoleUrl: `${url}/`, sessionMs: 1000 };
  // Unchecked cast: the stub has only what a refused exchange uses.
  const signOn = new SignOn(config, deps as unknown as SignOnDeps);
  const { flowToken, location } = await signOn.begin("");
  const query = new URLSearchParams({
    code: "a",
    state: new URL(location).searchParams.get("state")!,
  });
  const all: Promise<unknown>[] = [];
  const finish = (network: string) => {
    sent = Promise.withResolvers();
    all.push(signOn.finish(query, { flowToken, network }).catch(() => "refused"));
    return Promise.race([sent.promise, all.at(-1)]);
  };
  for (let i = 0; i < 40; i++) await finish("stranger");
  assert.deepEqual([await finish("stranger"), await finish("office")], ["refused", "sent"]);
  answer.resolve({ status: 400, text: "{}" });
  await Promise.all(all);
  assert.equal(await finish("stranger"), "sent");
  await Promise.all(all);
});
