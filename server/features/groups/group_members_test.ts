import assert from "node:assert/strict";
import { GroupError } from "./group_error.ts";
import { GroupMembers } from "./group.ts";

const refusedAs = (problem: string) => (error: unknown) =>
  error instanceof GroupError && error.problem === problem;

Deno.test("GroupMembers releases an instance id when its member is removed", () => {
  const members = new GroupMembers("g");
  const first = { id: "a", instanceId: "host-1" };
  members.add(first);
  assert.equal(members.mustFind({ memberId: "a", instanceId: "host-1" }), first);
  const other = { memberId: "b", instanceId: "host-1" };
  assert.throws(() => members.mustFind(other), refusedAs("fencedInstance"));
  members.remove(first);
  assert.equal(members.withInstanceId("host-1"), undefined);
  assert.throws(() => members.mustFind(other), refusedAs("unknownMember"));
});
