import assert from "node:assert/strict";
import { ScramClient } from "./scram.ts";
import { memoryUsers } from "../../tests/helpers/users/mod.ts";
import { unavailableBroker } from "../broker/mod.ts";
import { type AclBinding, SCRAM_MECHANISMS, UnauthenticatedError } from "../common/mod.ts";
import type { Access } from "./mod.ts";

const READ: AclBinding = { operation: "read", resource: "topic", name: "logs", isPrefix: false };
const bytes = (text: string) => new TextEncoder().encode(text);

/** Creates the user alice with the password "old". Each metadata command is applied twice. */
async function setUp() {
  const { control, users } = memoryUsers(() => unavailableBroker("not needed"), {
    isReplyLost: true,
  });
  await users.put("alice", { password: "old" });
  const open = () => control.open({ remote: "10.0.0.1:1" });
  /** Logs in with each method. */
  const logIn = async (password: string): Promise<Access[]> => {
    const plain = open();
    const resumed = open();
    const all = [plain, resumed];
    await plain.logIn("alice", bytes(password));
    await resumed.resume(await plain.issueToken(bytes(password), 60_000), 0);
    for (const mechanism of SCRAM_MECHANISMS) {
      const access = open();
      const scram = access.startScram(mechanism);
      const client = new ScramClient(mechanism, { user: "alice", password, nonce: "abc" });
      const challenge = new TextDecoder().decode(await scram.next(bytes(client.first())));
      await scram.next(bytes(await client.final(challenge)));
      all.push(access);
    }
    return all;
  };
  return { logIn, users };
}

const usersOf = (sessions: Access[]) => [...new Set(sessions.map(({ user }) => user))];

Deno.test("A rotation keeps both passwords valid, and its end logs out only those with the old one", async () => {
  const { logIn, users } = await setUp();
  const old = await logIn("old");
  assert.ok((await users.rotatePassword("alice", "new")).hasOldPassword);
  old.push(...await logIn("old"));
  const updated = await logIn("new");
  assert.deepEqual(usersOf([...old, ...updated]), ["alice"]);
  await users.rotatePassword("alice", null);
  assert.deepEqual([usersOf(old), usersOf(updated)], [[null], ["alice"]]);
  await assert.rejects(logIn("old"), UnauthenticatedError);
});

Deno.test("A revoked ACL and a password reset apply to the sessions of both passwords", async () => {
  const { logIn, users } = await setUp();
  await users.alterAcls("alice", { add: [READ] });
  await users.rotatePassword("alice", "new");
  const all = [...await logIn("old"), ...await logIn("new")];
  const mayRead = (access: Access) => access.may("read", "topic", "logs");
  assert.ok(all.every(mayRead));
  await users.alterAcls("alice", { remove: [READ] });
  assert.ok(!all.some(mayRead));
  await users.put("alice", { password: "reset" });
  assert.deepEqual(usersOf(all), [null]);
});

Deno.test("A rotation can be retried, but rejects a third password and an unchanged one", async () => {
  const { logIn, users } = await setUp();
  await assert.rejects(users.rotatePassword("alice", "old"), /is its current one/);
  await assert.rejects(users.rotatePassword("bob", "new"), /has no password/);
  await users.rotatePassword("alice", "new");
  await users.rotatePassword("alice", "new");
  await assert.rejects(users.rotatePassword("alice", "third"), /--discard-old/);
  assert.deepEqual(usersOf(await logIn("old")), ["alice"]);
});
