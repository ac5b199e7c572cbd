import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createHash, createHmac } from "node:crypto";
import { scramKeys } from "./scram_keys.ts";

Deno.test("scramKeys() derives the keys of the example in RFC 7677", async () => {
  const salt = Uint8Array.from(atob("W22ZaJ0SNY7soEsUEjb6gQ=="), (byte) => byte.charCodeAt(0));
  const password = new TextEncoder().encode("pencil");
  const keys = await scramKeys("SCRAM-SHA-256", password, { salt });
  const nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
  const exchange = "n=user,r=rOprNGfwEbeRWgbNEkqO," +
    `r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=${nonce}`;
  strictEqual(
    createHmac("sha256", keys.serverKey).update(exchange).digest("base64"),
    "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
  );
  const signature = createHmac("sha256", keys.storedKey).update(exchange).digest();
  const proof = Uint8Array.from(
    atob("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
    (byte) => byte.charCodeAt(0),
  );
  const clientKey = proof.map((byte, i) => byte ^ signature[i]!);
  deepStrictEqual(
    new Uint8Array(createHash("sha256").update(clientKey).digest()),
    keys.storedKey,
  );
});

Deno.test("scramKeys() derives longer keys for SHA-512, and different keys for each salt", async () => {
  const password = new TextEncoder().encode("pencil");
  const keysWith = (salt: number) =>
    scramKeys("SCRAM-SHA-512", password, { salt: Uint8Array.of(salt), iterations: 1 });
  const [one, other] = await Promise.all([keysWith(1), keysWith(2)]);
  strictEqual(one.storedKey.length, 64);
  strictEqual(one.serverKey.length, 64);
  strictEqual(one.storedKey.every((byte, i) => byte === other.storedKey[i]), false);
});
