import assert from "node:assert/strict";
import { Passwords } from "./passwords.ts";

const encode = (text: string) => new TextEncoder().encode(text);

Deno.test("Passwords.accepts() accepts exactly its passwords", () => {
  const passwords = new Passwords(["new one", "öld"]);
  for (const right of ["new one", "öld"]) assert.ok(passwords.accepts(encode(right)), right);
  const wrong = ["", "n", "new on", "new one ", "new onenew one", "New one", "old", "new one\nöld"];
  for (const text of wrong) assert.ok(!passwords.accepts(encode(text)), text);
});

Deno.test("Passwords.keys() are identical on all nodes, and change with the passwords", async () => {
  const passwords = new Passwords(["old", "new"]);
  const [old, next] = await passwords.keys();
  assert.notDeepEqual(old, next);
  assert.deepEqual(await new Passwords(["new"]).keys(), [next]);
  passwords.replace(["new"]);
  assert.deepEqual(await passwords.keys(), [next]);
  assert.deepEqual(await new Passwords().keys(), []);
});
