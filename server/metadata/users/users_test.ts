import assert from "node:assert/strict";
import { type AclBinding, isUserName, NO_QUOTA } from "../../common/mod.ts";
import {
  type Command,
  type CommandOf,
  decodeCommand,
  encodeCommand,
  type ScramCredential,
} from "../command.ts";
import type { Change } from "../outcome.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";
import { MetadataState } from "../state.ts";
import { ANONYMOUS } from "./users.ts";

const CREDENTIAL: ScramCredential = {
  mechanism: "SCRAM-SHA-512",
  iterations: 4096,
  salt: Uint8Array.of(1),
  storedKey: Uint8Array.of(2, 3),
  serverKey: new Uint8Array(64).fill(4),
};
const READ: AclBinding = { operation: "read", resource: "topic", name: "logs", isPrefix: true };
const ALTER: AclBinding = { operation: "alter", resource: "cluster", name: "", isPrefix: false };

function putting(name: string, fields: Partial<CommandOf<"putUser">> = {}): CommandOf<"putUser"> {
  const nothing = { credentials: null, quota: null, expectedVersion: null };
  return { kind: "putUser", name, secret: Uint8Array.of(7), ...nothing, ...fields };
}

/** Applies the commands as decoded from the Raft log, and returns the rejections. */
function applied(state: MetadataState, ...commands: readonly Command[]): string[] {
  return commands.flatMap((command) => {
    const outcome = state.apply(decodeCommand(encodeCommand(command)), []);
    return outcome.ok ? [] : [outcome.reason];
  });
}

function withUsers(): MetadataState {
  const state = new MetadataState();
  const quota = { ...NO_QUOTA, producerByteRate: 0, connections: 5, groupBytes: 6 };
  const refused = applied(
    state,
    putting("alice", { credentials: [CREDENTIAL], quota }),
    putting("bob", { secret: Uint8Array.of(8) }),
    { kind: "alterAcls", user: "alice", add: [READ, ALTER, READ], remove: [] },
    { kind: "alterAcls", user: ANONYMOUS, add: [READ], remove: [ALTER] },
  );
  assert.deepEqual(refused, []);
  return state;
}

Deno.test("MetadataState retains users and ACLs, also in snapshots", () => {
  const state = withUsers();
  assert.deepEqual(state.users.byName.get("alice")?.credentials, [CREDENTIAL]);
  assert.deepEqual(state.users.byName.get("alice")?.quota.producerByteRate, 0);
  assert.deepEqual(state.users.acls, new Map([["alice", [READ, ALTER]], [ANONYMOUS, [READ]]]));
  assert.deepEqual(state.users.secret, Uint8Array.of(7), "that of the first user");
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).users, state.users);
});

Deno.test("A user gets a new version with each password, also when the user is recreated", () => {
  const state = withUsers();
  const versionOf = (name: string) => state.users.byName.get(name)!.version;
  const versions = [versionOf("bob"), versionOf("alice")];
  const quota = { ...NO_QUOTA, producerByteRate: 1 };
  applied(state, putting("alice", { quota }));
  assert.equal(versionOf("alice"), versions[1]);
  applied(state, putting("alice", { credentials: [] }));
  versions.push(versionOf("alice"));
  applied(state, { kind: "removeUser", name: "alice" }, putting("alice"));
  versions.push(versionOf("alice"));
  assert.equal(new Set(versions).size, versions.length);
  assert.ok(!state.users.acls.has("alice"), "the new user inherits no ACLs");
});

Deno.test("MetadataState rejects invalid names, and the removal of the last user or a changed user", () => {
  const state = withUsers();
  const refused = applied(
    state,
    putting("alice", { expectedVersion: 0 }),
    putting("alice", { expectedVersion: 77 }),
    putting(ANONYMOUS),
    { kind: "removeUser", name: "carol" },
    { kind: "removeUser", name: "bob" },
    { kind: "removeUser", name: "alice" },
    {
      kind: "alterAcls",
      user: "alice",
      add: [{ ...READ, name: "", isPrefix: false }],
      remove: [],
    },
  );
  assert.deepEqual(refused.map((reason) => reason.split(" ").slice(0, 4).join(" ")), [
    "user alice already exists",
    "user alice was modified",
    "a user name must",
    "user carol does not",
    "alice is the last",
    "invalid ACL resource name:",
  ]);
  for (const name of ["", "a b", "a:b", "@cluster", "ä", "x".repeat(129)]) {
    assert.ok(!isUserName(name), name);
  }
});

Deno.test("MetadataState reports a change for each user and name that a command affects", () => {
  const changes: Change[] = [];
  const state = withUsers();
  state.apply({ kind: "alterAcls", user: "x", add: [READ], remove: [] }, changes);
  state.apply({ kind: "removeUser", name: "bob" }, changes);
  state.apply({ kind: "removeUser", name: "bob" }, changes);
  assert.deepEqual(changes, [{ kind: "user", user: "x" }, { kind: "user", user: "bob" }]);
});
