import assert from "node:assert/strict";
import { aclEntryOf, aclsText, COMMON_ACLS } from "./acls.ts";

Deno.test("aclsText() summarizes a user's ACLs in one line", () => {
  const acls = [
    aclEntryOf("read", "topic", "shop.*"),
    aclEntryOf("read", "group", "billing"),
    aclEntryOf("write", "topic", "shop.*"),
  ];
  assert.equal(aclsText(acls), "read, write topics shop.*; read group billing");
  assert.equal(aclsText(COMMON_ACLS["Read all topics"]!), "read all topics; read all groups");
  assert.equal(aclsText(COMMON_ACLS["Superuser"]!), "superuser");
  assert.equal(aclsText([]), "none");
});
