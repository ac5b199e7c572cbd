import assert from "node:assert/strict";
import { parsePlain } from "./plain.ts";

const parse = (text: string) => {
  const login = parsePlain(new TextEncoder().encode(text));
  return login && [login.user, new TextDecoder().decode(login.password)];
};

Deno.test("parsePlain() parses the username and password, and rejects other input", () => {
  assert.deepEqual(parse("\0alice\0pass"), ["alice", "pass"]);
  assert.deepEqual(parse("alice\0alice\0"), ["alice", ""]);
  for (const other of ["", "alice\0pass", "\0a\0b\0c", "bob\0alice\0pass"]) {
    assert.equal(parse(other), null);
  }
});
