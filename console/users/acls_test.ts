import assert from "node:assert/strict";
import { aclEntryOf, aclsText, COMMON_ACLS } from "./acls.ts";

Deno.test("aclsText() says in one line what a user may do", () => {
  const rights = [
    aclEntryOf("read", "topic", "shop.*"),
    aclEntryOf("read", "group", "billing"),
    aclEntryOf("write", "topic", "shop.*"),
  ];
  assert.equal(aclsText(rights), "read, write topics shop.*; read group billing");
  assert.equal(aclsText(COMMON_ACLS["Read all topics"]!), "read all topics; read all groups");
  assert.match(aclsText(COMMON_ACLS["Administer the cluster"]!), /administrator/);
  assert.equal(aclsText([]), "nothing");
});
