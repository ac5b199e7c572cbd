import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { SCRAM_MECHANISMS, scramKeys, type ScramMechanism } from "../common/mod.ts";
import {
  clientKeyOf,
  credentialOfSalted,
  isPasswordOf,
  proofOf,
  ScramClient,
  ScramError,
  ScramServer,
  unknownUserCredential,
} from "./mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (message: Uint8Array) => new TextDecoder().decode(message);

async function credentialOf(mechanism: ScramMechanism, password: string): Promise<ScramCredential> {
  return { mechanism, ...await scramKeys(mechanism, bytes(password), { salt: bytes("salt") }) };
}

function serverWith(credential: ScramCredential, nonce = "3rfcNHYJY1ZVvWVs7j") {
  const lookups: string[] = [];
  const find = (name: string) => (lookups.push(name), [credential]);
  const exchange = new ScramServer({ mechanism: credential.mechanism, nonce, find });
  return { lookups, exchange, next: (message: string) => text(exchange.next(bytes(message))) };
}

Deno.test("ScramServer reproduces the example in RFC 7677", async () => {
  const salt = Uint8Array.from(atob("W22ZaJ0SNY7soEsUEjb6gQ=="), (c) => c.charCodeAt(0));
  const keys = await scramKeys("SCRAM-SHA-256", bytes("pencil"), { salt });
  const credential = { mechanism: "SCRAM-SHA-256", ...keys } as const;
  const { exchange, next } = serverWith(credential, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
  const nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
  const first = next("n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
  assert.equal(first, `r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`);
  assert.equal(exchange.isDone, false);
  const proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
  const final = next(`c=biws,r=${nonce},p=${proof}`);
  assert.equal(final, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
  assert.deepEqual([exchange.isDone, exchange.user], [true, "user"]);
});

for (const mechanism of SCRAM_MECHANISMS) {
  Deno.test(`ScramServer accepts only the correct password with ${mechanism}`, async () => {
    const credential = await credentialOf(mechanism, "pass wörd");
    const user = "a,b=c é";
    {
      const client = new ScramClient(mechanism, { user, nonce: "xyz", password: "pass wörd" });
      const server = serverWith(credential);
      const final = await client.final(server.next(client.first()));
      client.mustBeServer(server.next(final));
      assert.deepEqual(server.lookups, [user]);
      assert.ok(server.exchange.isDone);
      assert.throws(() => server.next(final), ScramError);
    }
    const client = new ScramClient(mechanism, { user, nonce: "xyz", password: "pass word" });
    const server = serverWith(credential);
    const final = await client.final(server.next(client.first()));
    assert.throws(() => server.next(final), /invalid password/);
    assert.equal(server.exchange.isDone, false);
  });
}

Deno.test("ScramServer rejects malformed messages, mismatched users and mismatched nonces", async () => {
  const credential = await credentialOf("SCRAM-SHA-256", "p");
  const impossible = [
    "",
    "\0user\0pencil",
    "n,,n=user",
    "n,,n=us=er,r=abc",
    "n,,m=1,n=user,r=abc",
    "p=tls-unique,,n=user,r=abc",
    "n,a=admin,n=user,r=abc",
    `n,,n=user,r=${"a".repeat(2000)}`,
  ];
  for (const first of impossible) {
    assert.throws(() => serverWith(credential).next(first), ScramError, first);
  }
  const change = async (what: RegExp, by: string) => {
    const client = new ScramClient("SCRAM-SHA-256", { user: "user", password: "p", nonce: "xyz" });
    const server = serverWith(credential);
    return server.next((await client.final(server.next(client.first()))).replace(what, by));
  };
  assert.match(await change(/^$/, ""), /^v=/);
  for (const [what, by] of [[/r=[^,]+/, "r=abc"], [/r=/, "r=x"], [/biws/, "eSws"], [/,p=.*/, ""]]) {
    await assert.rejects(() => change(what as RegExp, by as string), ScramError, by as string);
  }
});

Deno.test("ScramServer accepts an authorization id that equals the username", async () => {
  const server = serverWith(await credentialOf("SCRAM-SHA-256", "p"));
  assert.match(server.next("y,a=user,n=user,r=abc,ext=1"), /^r=abc/);
});

Deno.test("credentialOfSalted() derives the keys from a salted password", async () => {
  const credential = await credentialOf("SCRAM-SHA-512", "p");
  const salted = pbkdf2Sync("p", "salt", credential.iterations, 64, "sha512");
  assert.deepEqual(credentialOfSalted(new Uint8Array(salted), credential), credential);
  assert.ok(await isPasswordOf(credential, bytes("p")));
  assert.ok(!await isPasswordOf(credential, bytes("q")));
});

Deno.test("unknownUserCredential() returns a stable, distinct salt for each name", () => {
  const ofName = (name: string) =>
    unknownUserCredential(name, { mechanism: "SCRAM-SHA-256", secret: bytes("secret") });
  assert.deepEqual(ofName("a"), ofName("a"));
  assert.notDeepEqual(ofName("a").salt, ofName("b").salt);
  assert.equal(ofName("a").storedKey.length, 32);
});

Deno.test("ScramServer accepts the repeated nonce of librdkafka before 2.6.1", async () => {
  const credential = await credentialOf("SCRAM-SHA-256", "p");
  const server = serverWith(credential, "def");
  const final = "c=biws,r=abcabcdef";
  const signed = `n=user,r=abc,${server.next("n,,n=user,r=abc")},${final}`;
  const proof = proofOf(credential, await clientKeyOf(credential, bytes("p")), signed);
  assert.match(server.next(`${final},p=${proof.toBase64()}`), /^v=/);
});

Deno.test("ScramClient refuses a foreign nonce, an extreme iteration count and a wrong signature", async () => {
  const client = new ScramClient("SCRAM-SHA-256", { user: "u", password: "p", nonce: "abc" });
  for (const [nonce, count] of [["xabc", 4096], ["abc", 4096], ["abcd", 1], ["abcd", 1e9]]) {
    await assert.rejects(client.final(`r=${nonce},s=AAAA,i=${count}`), ScramError);
  }
  await client.final("r=abcd,s=AAAA,i=4096");
  for (const final of ["", "v=AAAA"]) assert.throws(() => client.mustBeServer(final), ScramError);
});
