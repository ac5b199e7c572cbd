import assert from "node:assert/strict";
import { aclsText } from "../../common/mod.ts";
import { mirroredAclsOf } from "./mirrored_acls.ts";
import type { SourceAcl } from "./source.ts";

const READ = {
  resourceType: 2,
  resourceName: "logs",
  patternType: 3,
  principal: "User:bob",
  host: "*",
  operation: 3,
  permissionType: 3,
};
const DENY = { permissionType: 2 };
const PREFIX = { patternType: 4, resourceName: "lo" };

function granted(...acls: Partial<SourceAcl>[]): string {
  const { byUser } = mirroredAclsOf(acls.map((acl) => ({ ...READ, ...acl })));
  return [...new Set([...byUser.values()].flat().map((acl) => aclsText([acl])))].join();
}

Deno.test("mirroredAclsOf() copies the rules that mean the same here", () => {
  assert.equal(
    granted({}, PREFIX, { resourceName: "*" }),
    "read topic logs,read topic lo*,read topic *",
  );
  assert.equal(
    granted({ operation: 7 }, { operation: 11 }),
    "alter topic logs,alterConfigs topic logs",
  );
  assert.equal(
    granted({ operation: 2 }, { operation: 10 }),
    "all topic logs,describeConfigs topic logs",
  );
  assert.equal(granted({ principal: "User:CN=Zoë,O=Shop Ltd" }), "read topic logs");
  assert.equal(
    granted({}, { ...DENY, principal: "User:eve" }, { ...DENY, resourceName: "lo" }),
    "read topic logs",
  );
});

Deno.test("mirroredAclsOf() omits only the operations that a deny rule names", () => {
  const fence = { ...DENY, principal: "User:*", operation: 4 };
  assert.equal(granted(PREFIX, { operation: 4 }, fence), "read topic lo*");
  assert.match(granted({ operation: 2 }, fence), /^read topic logs,create topic logs,/);
});

Deno.test("mirroredAclsOf() never grants more than the source", () => {
  const wider: Partial<SourceAcl>[][] = [
    [PREFIX, DENY],
    ...["User:eve", "User:*", "Group:staff"].map((
      principal,
    ) => [{ principal: "User:*" }, { ...DENY, principal }]),
    [{}, { ...DENY, ...PREFIX, principal: "User:*", host: "10.0.0.1", operation: 8 }],
    [{}, { ...DENY, resourceName: "*", principal: "Group:staff" }],
    [{ host: "10.0.0.1" }],
    ["User:ANONYMOUS", "User:anonymous", "Group:bob", "User:group:oidc:a", "User:@local"]
      .map((principal) => ({ principal })),
    [2, 7, 8, 11].map((operation) => ({
      resourceType: 4,
      resourceName: "kafka-cluster",
      operation,
    })),
    [{ operation: 7 }],
    [{ ...PREFIX, resourceName: "" }, { patternType: 9 }],
  ];
  for (const acls of wider) assert.equal(granted(...acls), "", JSON.stringify(acls));
});

Deno.test("mirroredAclsOf() copies the ACLs of User:*", () => {
  const acls = [
    { ...READ, principal: "User:*" },
    { ...READ, ...DENY, principal: "User:ANONYMOUS" },
    { ...READ, ...DENY, resourceName: "other" },
  ];
  assert.deepEqual([...mirroredAclsOf(acls).byUser.keys()], ["*"]);
});
