import assert from "node:assert/strict";
import fc from "fast-check";
import type { AclBinding, Operation, Resource } from "../common/mod.ts";
import { OPERATIONS, partitionName, RESOURCES } from "../metadata/mod.ts";
import { UserAcls } from "./user_acls.ts";

const name = fc.string({ unit: fc.constantFrom("a", "b", "."), minLength: 1, maxLength: 4 });
const operation = fc.constantFrom(...OPERATIONS);
const acl: fc.Arbitrary<AclBinding> = fc.oneof(
  fc.record({
    operation,
    resource: fc.constantFrom<Resource>("topic", "group"),
    name,
    isPrefix: fc.boolean(),
  }),
  fc.constant<AclBinding>({ operation: "read", resource: "topic", name: "", isPrefix: true }),
  // Superusers are rare here, because they would mask all other rules.
  fc.record({
    operation: fc.constantFrom<Operation>("create", "describe", "create", "write", "alter"),
    resource: fc.constant<Resource>("cluster"),
    name: fc.constant(""),
    isPrefix: fc.constant(false),
  }),
);

/** A naive implementation of the documented rules. */
function naive(acls: readonly AclBinding[], requested: Omit<AclBinding, "isPrefix">): boolean {
  return acls.some((acl) => {
    if (acl.resource === "cluster" && acl.operation === "alter") return true;
    if (acl.resource === "cluster" && acl.operation === "write") return false;
    if (acl.operation === "idempotentWrite" || acl.operation === "clusterAction") return false;
    const includes = acl.operation === requested.operation || acl.operation === "all" ||
      (requested.operation === "alterConfigs" && acl.operation === "alter") ||
      (requested.operation === "describeConfigs" && acl.operation !== "create") ||
      (requested.operation === "describe" && !/create|Configs/.test(acl.operation));
    if (!includes) return false;
    if (acl.resource === "cluster" && requested.resource === "topic") {
      return requested.operation === "create";
    }
    if (acl.resource !== requested.resource) return false;
    return acl.isPrefix ? requested.name.startsWith(acl.name) : requested.name === acl.name;
  });
}

Deno.test("UserAcls.may() matches a linear scan of all ACLs, including for cached results", async () => {
  await fc.assert(
    fc.property(
      fc.array(acl, { maxLength: 6 }),
      fc.array(name, { maxLength: 5 }),
      (acls, names) => {
        const compiled = new UserAcls(acls);
        for (const resource of RESOURCES) {
          for (const each of resource === "cluster" ? [""] : [...names, ...names]) {
            for (const operation of OPERATIONS) {
              const expected = naive(acls, { operation, resource, name: each });
              assert.equal(compiled.may(operation, resource, each), expected);
              if (resource !== "topic") continue;
              assert.equal(compiled.may(operation, resource, partitionName(each, 3)), expected);
            }
          }
        }
      },
    ),
    { numRuns: 2000 },
  );
});

Deno.test("UserAcls stays fast with many ACLs and names", () => {
  const acls = Array.from({ length: 100_000 }, (_, i): AclBinding => ({
    operation: "read",
    resource: "topic",
    name: `team${i}.`,
    isPrefix: true,
  }));
  const compiled = new UserAcls(acls);
  // A linear scan per name would take 10,000,000,000 comparisons.
  for (let i = 0; i < 100_000; i++) assert.ok(compiled.may("read", "topic", `team${i}.logs`));
});

Deno.test("UserAcls doesn't cache long names, which a client could use to exhaust memory", () => {
  const acls = new UserAcls([
    { operation: "read", resource: "group", name: "a", isPrefix: true },
  ]);
  const remembered: unknown[] = [];
  const { set } = Map.prototype;
  Map.prototype.set = function (key, value) {
    remembered.push(key);
    return set.call(this, key, value);
  };
  try {
    assert.ok(acls.may("read", "group", "a".repeat(30_000)));
    assert.ok(acls.may("read", "group", "aa"));
  } finally {
    Map.prototype.set = set;
  }
  assert.deepEqual(remembered, ["aa"]);
});
