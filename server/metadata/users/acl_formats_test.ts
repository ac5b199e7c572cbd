import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import {
  type AclBinding,
  BASIC_OPERATIONS,
  operationsAllowedBy,
  RESOURCES,
} from "../../common/mod.ts";
import { basicAclsOf, exactAclsOf } from "./acl_formats.ts";
import type { MirrorSpec } from "../mirror/mirror_info.ts";
import { MetadataState } from "../state.ts";

const READ: AclBinding = { operation: "read", resource: "topic", name: "t", isPrefix: false };

Deno.test("exactAclsOf() changes no right, for any incomplete set of operations", () => {
  const rightsOf = (acls: AclBinding[]) =>
    BASIC_OPERATIONS.filter((each) => acls.flatMap(operationsAllowedBy).includes(each));
  for (const resource of RESOURCES) {
    for (let bits = 0; bits < 2 ** BASIC_OPERATIONS.length - 1; bits++) {
      const acls = BASIC_OPERATIONS.filter((_, i) => bits >> i & 1).map((operation) => ({
        ...READ,
        operation,
        resource,
      }));
      assert.deepEqual(rightsOf(exactAclsOf(acls)), rightsOf(acls));
    }
  }
});

Deno.test("After the finalization, a mirror revokes its All, but not an operator's Read", () => {
  const state = new MetadataState();
  state.format = 2;
  const mirrorAcls = (acls: AclBinding[]) =>
    state.apply({ kind: "mirrorAcls", mirror: "m", user: "bob", acls }, []);
  state.apply({
    kind: "putMirror",
    clusterId: "c",
    spec: fake<MirrorSpec>({ name: "m", copiesAcls: true }),
  }, []);
  state.apply({ kind: "alterAcls", user: "bob", add: [READ], remove: [] }, []);
  const all: AclBinding = { ...READ, operation: "all" };
  mirrorAcls(basicAclsOf(all));
  state.apply({ kind: "raiseFormat", format: 3 }, []);
  assert.deepEqual(state.users.acls.get("bob"), [all, READ]);
  mirrorAcls([]);
  assert.deepEqual(state.users.acls.get("bob"), [READ]);
});
