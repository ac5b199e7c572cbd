import assert from "node:assert/strict";
import { RemovedMembers } from "./peer_addresses.ts";

Deno.test("RemovedMembers.takeRemoved() returns a removed node once, when it has left Raft", () => {
  const leaving = new RemovedMembers();
  leaving.record(3);
  assert.deepEqual(leaving.takeRemoved([1, 2, 3]), []);
  assert.deepEqual(leaving.takeRemoved([1, 2]), [3]);
  assert.deepEqual(leaving.takeRemoved([1, 2]), []);
});

Deno.test("RemovedMembers.keep() keeps a new node with the id of a removed one", () => {
  const leaving = new RemovedMembers();
  leaving.record(3);
  leaving.record(4);
  leaving.keep([1, 2, 3]);
  assert.deepEqual(leaving.takeRemoved([1, 2]), [4]);
});
