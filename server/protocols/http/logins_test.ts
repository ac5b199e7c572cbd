import assert from "node:assert/strict";
import { idleConnection, UNLIMITED_LOGIN } from "../../../tests/helpers/protocols/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { UnauthenticatedError } from "../../common/mod.ts";
import { memoryUsers } from "../../../tests/helpers/users/mod.ts";
import type { HttpSession } from "./common/http_session.ts";
import { accessOf, logIn } from "./common/logins.ts";

Deno.test("accessOf() verifies credentials once per connection, until the password changes", async () => {
  const { control, users } = memoryUsers(() => ({}));
  await users.put("alice", { password: "one" });
  const open = () => control.open({ remote: "test:1" });
  const client = {
    access: open(),
    openAccess: open,
    login: UNLIMITED_LOGIN,
    connection: idleConnection(),
    clock: new RealClock(),
  };
  const session = fake<HttpSession>({ client, lastLogin: null });
  const ask = (password: string) => {
    const headers = { authorization: `Basic ${btoa(`alice:${password}`)}` };
    return accessOf(new Request("http://localhost/", { headers }), session, { isLogin: false });
  };
  const first = await ask("one");
  assert.equal(first.user, "alice");
  assert.equal(await ask("one"), first);
  assert.equal(
    (await accessOf(new Request("http://localhost/"), session, { isLogin: false })).user,
    null,
  );
  await assert.rejects(ask("two"), UnauthenticatedError);
  const second = await ask("one");
  assert.notEqual(second, first);
  // A failed login must invalidate the cached access. Otherwise later traffic would be charged to
  // no user.
  const wrong = { isSecure: false, name: "alice", password: "two", session };
  await assert.rejects(logIn(new Request("http://localhost/"), wrong), UnauthenticatedError);
  assert.notEqual(await ask("one"), second);
  await users.put("alice", { password: "two" });
  await assert.rejects(ask("one"), UnauthenticatedError);
  assert.equal((await ask("two")).user, "alice");
});
