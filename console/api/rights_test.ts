import assert from "node:assert/strict";
import { UserAcls } from "../../server/auth/user_acls.ts";
import { OPERATIONS, RESOURCES } from "../../server/common/acls.ts";
import { mayOf } from "./rights.ts";

const combinations = (names: readonly string[]) =>
  OPERATIONS.flatMap((operation) =>
    RESOURCES.flatMap((resource) =>
      (resource === "cluster" ? [""] : names).map((name) => ({ operation, resource, name }))
    )
  );

Deno.test("mayOf() agrees with the node on every kind of ACL", () => {
  for (const acl of combinations(["*", "a*", "a"])) {
    const pattern = { name: acl.name.replace("*", ""), isPrefix: acl.name.endsWith("*") };
    const node = new UserAcls([{ ...acl, ...pattern }]);
    for (const { name, operation, resource } of combinations(["a", "ab", "b"])) {
      const what = `${JSON.stringify(acl)}: ${operation} ${resource} ${name}`;
      assert.equal(
        mayOf([acl])(operation, resource, name),
        node.may(operation, resource, name),
        what,
      );
    }
  }
});
