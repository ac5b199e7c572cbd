import assert from "node:assert/strict";
import {
  ABSENT,
  type AclBinding,
  BASIC_OPERATIONS,
  ChangedError,
  NO_QUOTA,
  OutcomeUnknownError,
  UnavailableError,
} from "../common/mod.ts";
import { memoryUsers } from "../../tests/helpers/users/mod.ts";

const READ_LOGS: AclBinding = {
  operation: "read",
  resource: "topic",
  name: "logs",
  isPrefix: false,
};

Deno.test("UserAdmin.remove() removes a principal that has only ACLs, as after a typo", async () => {
  const { users } = memoryUsers(() => ({}));
  await users.put("alice", { password: "secret" });
  await users.alterAcls("alise", { add: [READ_LOGS] });
  await users.remove("alise");
  assert.deepEqual((await users.list()).map(({ name }) => name), ["alice"]);
  await assert.rejects(users.remove("alise"), /user alise does not exist/);
  await assert.rejects(users.remove("alice"), /the last user/);
});

Deno.test("UserAdmin.put() adds a user that has only ACLs, if it must not exist", async () => {
  const { users } = memoryUsers(() => ({}));
  await users.alterAcls("alice", { add: [READ_LOGS] });
  const add = (password: string) =>
    users.put("alice", { password }, { expected: [ABSENT], mustBeNew: true });
  await add("first");
  await assert.rejects(add("second"), ChangedError);
});

Deno.test("UserAdmin.put() grants ACLs only with the user, and creates none for an invalid ACL", async () => {
  const { users } = memoryUsers(() => ({}));
  const add = (name: string) =>
    users.put(
      "alice",
      { password: "secret", addAcls: [{ ...READ_LOGS, name }] },
      { mustBeNew: true },
    );
  await assert.rejects(add(""), /invalid ACL/);
  await add("logs");
  await assert.rejects(add("other"), /already exists/);
  assert.deepEqual((await users.list()).map(({ acls }) => acls), [[READ_LOGS]]);
});

Deno.test("UserAdmin.put() says that only the ACLs have failed, and a repeat grants them", async () => {
  const { users } = memoryUsers(() => ({}));
  const add = (password: string) =>
    users.put("alice", { password, addAcls: [READ_LOGS] }, { expected: [ABSENT], mustBeNew: true });
  const { alterAcls } = users;
  users.alterAcls = () => Promise.reject(new UnavailableError("no quorum"));
  await assert.rejects(add("secret"), (error) => {
    assert.match(`${error}`, /alice was saved.*no quorum.*grant the missing/);
    return error instanceof OutcomeUnknownError;
  });
  users.alterAcls = alterAcls;
  await assert.rejects(add("of another administrator"), ChangedError);
  assert.deepEqual((await add("secret")).acls, [READ_LOGS]);
  await assert.rejects(add("secret"), ChangedError);
});

Deno.test("UserAdmin adds and removes a user when a lost response causes a retry", async () => {
  const { users } = memoryUsers(() => ({}), { isReplyLost: true });
  const add = (name: string) => users.put(name, { password: "secret" }, { mustBeNew: true });
  await add("alice");
  await add("bob");
  await assert.rejects(add("bob"), /user bob already exists/);
  await users.removeCredential("bob", "SCRAM-SHA-256");
  await users.remove("bob");
  await assert.rejects(users.remove("bob"), /user bob does not exist/);
  await assert.rejects(users.remove("alice"), /the last user/);
});

Deno.test("UserAdmin.put() rejects an oversized salt and too many iterations", async () => {
  const { users } = memoryUsers(() => ({}));
  const [key, mechanism] = [new Uint8Array(32), "SCRAM-SHA-256" as const];
  const put = (saltBytes: number, iterations = 4096) => {
    const keys = {
      iterations,
      salt: new Uint8Array(saltBytes),
      storedKey: key,
      serverKey: key,
    };
    return users.put("alice", { credentials: [{ mechanism, ...keys }] });
  };
  await assert.rejects(put(1_000_000), /salt of .* exceeds the limit of 256/);
  for (const wrong of [0, 2 ** 31]) {
    await assert.rejects(put(16, wrong), /invalid iteration count .* 1 to 1000000/);
  }
  await put(256, 1_000_000);
});

Deno.test("UserAdmin.put() rejects a quota that isn't a positive integer", async () => {
  const { users } = memoryUsers(() => ({}));
  for (const wrong of [0, -1, 0.5, NaN, 2 ** 53]) {
    const quota = { ...NO_QUOTA, producerByteRate: wrong };
    await assert.rejects(users.put("alice", { quota }), /expected a positive integer/);
  }
  await users.put("alice", { quota: { ...NO_QUOTA, connections: 1 } });
});

Deno.test("UserAdmin.put() keeps both of two concurrent credentials", async () => {
  const { state, users } = memoryUsers(() => ({}));
  await users.put("model", { password: "secret" });
  const { credentials } = state.users.byName.get("model")!;
  const create = users.put("alice", { credentials: credentials.slice(0, 1) });
  await Promise.all([create, users.put("alice", { credentials: credentials.slice(1) })]);
  assert.equal(state.users.byName.get("alice")!.credentials.length, 2);
});

Deno.test("UserAdmin.alterAcls() never leaves a revoked operation in a finalized all", async () => {
  const { state, users } = memoryUsers(() => ({}));
  const six = BASIC_OPERATIONS.map((operation) => ({ ...READ_LOGS, operation }));
  state.format = 2;
  await users.alterAcls("bob", { add: six });
  state.apply({ kind: "raiseFormat", format: 3 }, []);
  await assert.rejects(users.alterAcls("bob", { remove: [READ_LOGS] }), /bob has all topic logs/);
  await users.alterAcls("bob", { add: six });
  await assert.rejects(users.alterAcls("bob", { remove: [READ_LOGS] }), /nothing was revoked/);
  const exact = await users.alterAcls("bob", { remove: six, isExact: true });
  assert.deepEqual(exact.acls, [{ ...READ_LOGS, operation: "all" }]);
  assert.deepEqual((await users.alterAcls("bob", { remove: six })).acls, []);
});

Deno.test("A reset of one SCRAM mechanism ends the password of users add for the other", async () => {
  const { users } = memoryUsers(() => ({}));
  const keys = { iterations: 4096, salt: new Uint8Array(26), storedKey: new Uint8Array(32) };
  const reset = async (mechanism: "SCRAM-SHA-256" | "SCRAM-SHA-512") => {
    const credentials = [{ mechanism, ...keys, serverKey: keys.storedKey }];
    return (await users.put("alice", { credentials })).credentials.map((each) => each.mechanism);
  };
  await users.put("alice", { password: "leaked" });
  assert.deepEqual(await reset("SCRAM-SHA-512"), ["SCRAM-SHA-512"]);
  assert.deepEqual(await reset("SCRAM-SHA-256"), ["SCRAM-SHA-256", "SCRAM-SHA-512"]);
  assert.deepEqual(await reset("SCRAM-SHA-512"), ["SCRAM-SHA-512", "SCRAM-SHA-256"]);
});

Deno.test("The last superuser can't remove or demote itself", async () => {
  const { control, users } = memoryUsers(() => ({ users }));
  const superuser = [{ ...READ_LOGS, operation: "alter", resource: "cluster", name: "" } as const];
  for (const name of ["carol", "dave"]) await users.put(name, { password: "secret" });
  for (const name of ["carol", "no-such-user"]) await users.alterAcls(name, { add: superuser });
  await users.removeCredential("carol", "SCRAM-SHA-512");
  const access = control.open({ remote: "127.0.0.1:1" });
  await access.logIn("carol", new TextEncoder().encode("secret"));
  const own = access.broker().users;
  const refusal = /carol is the last superuser/;
  await assert.rejects(own.remove("carol"), refusal);
  await assert.rejects(own.removeCredential("carol", "SCRAM-SHA-256"), refusal);
  await assert.rejects(own.alterAcls("carol", { remove: superuser, isExact: true }), refusal);
  await own.alterAcls("dave", { add: superuser });
  assert.deepEqual((await own.alterAcls("carol", { remove: superuser })).acls, []);
});
