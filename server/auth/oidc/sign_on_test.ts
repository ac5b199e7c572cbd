import assert from "node:assert/strict";
import { SignJWT } from "jose";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { Passwords } from "../../common/mod.ts";
import { SignOn, type SignOnDeps } from "./sign_on.ts";

Deno.test("SignOn.finish() serves other hosts while one floods it with invented codes", async () => {
  const url = "https://id.test";
  const answer = Promise.withResolvers<object>();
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
    passwords: new Passwords(),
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

/** A node's sign-on, with a provider that confirms each code. */
function setUp(
  texts: string[],
  { groups = ["group:oidc:devs"], name = "oidc:ann", sessionMs = 60_000 } = {},
) {
  const url = "https://id.test";
  const passwords = new Passwords(texts);
  const identity = { secret: "a" };
  let idToken = "";
  const provider = {
    config: { name: "oidc", url, clockSkewMs: 5000 },
    discovery: {
      issuer: url,
      authorization_endpoint: url,
      token_endpoint: url,
      id_token_signing_alg_values_supported: ["HS256"],
    },
    send: () => ({
      status: 200,
      text: JSON.stringify({ access_token: "a", token_type: "Bearer", id_token: idToken }),
    }),
  };
  const deps = {
    clock: new SimClock(),
    random: new SeededRandom("a"),
    clusterSecret: () => identity.secret,
    passwords,
    keys: { provider },
    metadata: { state: { nodeSettings: new Map(), users: { acls: new Map() } } },
    verifyIdToken: () => ({ name, groups }),
  };
  const config = { clientId: "console", scopes: "openid", consoleUrl: `${url}/`, sessionMs };
  // Unchecked cast: the stub has only what a sign-on uses.
  const signOn = new SignOn(config, deps as unknown as SignOnDeps);
  const logIn = async (beginner = signOn) => {
    const { flowToken, location } = await beginner.begin("");
    const { nonce, state = "" } = Object.fromEntries(new URL(location).searchParams);
    idToken = await new SignJWT({ iss: url, aud: "console", sub: "ann", nonce }).setIssuedAt()
      .setExpirationTime("1h").setProtectedHeader({ alg: "HS256" }).sign(new Uint8Array(32));
    const query = new URLSearchParams({ code: "a", state });
    return (await signOn.finish(query, { flowToken, network: "a" })).sessionToken;
  };
  return { identity, logIn, passwords, signOn };
}

Deno.test("SignOn accepts the cookies of each cluster password in the file, and no others", async () => {
  const behind = setUp(["old", "new"]);
  const node = setUp(["new", "old"]);
  const older = await node.signOn.resume(await behind.logIn(node.signOn));
  const newer = await node.signOn.resume(await node.logIn(behind.signOn));
  assert.equal(older!.isRevoked!(), false);
  node.passwords.replace(["new"]);
  assert.deepEqual([older!.isRevoked!(), newer!.isRevoked!()], [true, false]);
  for (const forger of [behind, setUp([])]) {
    assert.equal(await node.signOn.resume(await forger.logIn()), null);
    await assert.rejects(node.logIn(forger.signOn), /start again/);
  }
});

Deno.test("A rotation of the cluster secret ends sign-ons, sessions and their open requests", async () => {
  for (const texts of [[], ["password"]]) {
    const node = setUp(texts);
    const token = await node.logIn();
    const session = await node.signOn.resume(token);
    node.identity.secret = "b";
    assert.ok(session!.isRevoked!());
    assert.equal(await node.signOn.resume(token), null);
    await assert.rejects(node.logIn(setUp(texts).signOn), /start again/);
  }
});

Deno.test("SignOn.resume() requires the issuer's principals and the configured lifetime", async () => {
  const { signOn } = setUp([]);
  assert.ok(await signOn.resume(await setUp([], { sessionMs: 65_000 }).logIn()));
  const names = ["root", "@cluster", "oidc2:ann", "group:other:admins"];
  for (
    const claims of [...names.flatMap((name) => [{ name }, { groups: [name] }]), {
      sessionMs: 67_000,
    }]
  ) {
    assert.equal(
      await signOn.resume(await setUp([], claims).logIn()),
      null,
      JSON.stringify(claims),
    );
  }
});
