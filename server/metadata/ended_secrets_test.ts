import assert from "node:assert/strict";
import { claimJoinToken, endSession, freeSessionEndS, isSessionEnded } from "./ended_secrets.ts";
import type { Command, NodeInfo } from "./command.ts";
import { MetadataState } from "./state.ts";

function setUp() {
  const state = new MetadataState();
  const propose = async (command: Command) => {
    await Promise.resolve();
    assert.ok(state.apply(command, []).ok);
  };
  return { state, deps: { metadata: { state, propose }, nowMs: 0 } };
}

Deno.test("endSession() ends only that session, also among concurrent logouts", async () => {
  const { deps, state } = setUp();
  await Promise.all([100, 102, 103].map((endS) => endSession(deps, { name: "ada", endS })));
  const ended = (name: string) =>
    [99, 100, 101, 102, 103].filter((endS) => isSessionEnded(state, { name, endS }));
  assert.deepEqual([ended("ada"), ended("bob")], [[100, 102, 103], []]);
  assert.equal(freeSessionEndS(state, { name: "ada", endS: 102 }), 104);
});

Deno.test("endSession() keeps a bounded list, revives no session, and forgets expired ones", async () => {
  const { deps, state } = setUp();
  const sessions = Array.from({ length: 100 }, (_, endS) => ({ name: "ada", endS }));
  for (const session of sessions) await endSession(deps, session);
  assert.ok(sessions.every((session) => isSessionEnded(state, session)));
  assert.equal(state.nodeSettings.get(0)!["ended.session.ada"]!.split(" ").length, 16);
  await endSession({ ...deps, nowMs: 1e7 }, { name: "bob", endS: 1e5 });
  assert.deepEqual(Object.keys(state.nodeSettings.get(0)!), ["ended.session.bob"]);
});

Deno.test("claimJoinToken() gives a token to one of two nodes, which may ask again", async () => {
  const { deps } = setUp();
  const claim = (publicKey: string) =>
    claimJoinToken(deps, { endS: 9, node: { incarnation: "i", publicKey } as NodeInfo });
  assert.deepEqual(await Promise.all([claim("a"), claim("b")]), [true, false]);
  assert.deepEqual([await claim("b"), await claim("a")], [false, true]);
});

Deno.test("A loop of logins and logouts can't extend a session by more than a minute", async () => {
  const { deps, state } = setUp();
  const logInAndOut = (endS: number) =>
    endSession(deps, { name: "ada", endS: freeSessionEndS(state, { name: "ada", endS }) });
  for (let count = 0; count <= 60; count++) await logInAndOut(100);
  assert.throws(() => logInAndOut(100), /logged out too often/);
  await logInAndOut(101);
});
