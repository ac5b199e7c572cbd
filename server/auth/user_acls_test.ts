import assert from "node:assert/strict";
import fc from "fast-check";
import type { AclBinding, Operation, Resource } from "../common/mod.ts";
import { OPERATIONS, partitionName, RESOURCES } from "../metadata/mod.ts";
import { UserAcls } from "./user_acls.ts";

const name = fc.string({ unit: fc.constantFrom("a", "b", "."), minLength: 1, maxLength: 4 });
const operation = fc.constantFrom(...OPERATIONS);
const right: fc.Arbitrary<AclBinding> = fc.oneof(
  fc.record({
    operation,
    resource: fc.constantFrom<Resource>("topic", "group"),
    name,
    isPrefix: fc.boolean(),
  }),
  fc.constant<AclBinding>({ operation: "read", resource: "topic", name: "", isPrefix: true }),
  // An administrator may do everything: rarely, or there would be nothing else to see.
  fc.record({
    operation: fc.constantFrom<Operation>("create", "describe", "create", "write", "alter"),
    resource: fc.constant<Resource>("cluster"),
    name: fc.constant(""),
    isPrefix: fc.constant(false),
  }),
);

/** The rules, as the documentation has them. */
function naive(rights: readonly AclBinding[], asked: Omit<AclBinding, "isPrefix">): boolean {
  return rights.some((right) => {
    if (right.resource === "cluster" && right.operation === "alter") return true;
    if (right.resource === "cluster" && right.operation === "write") return false;
    const includes = right.operation === asked.operation ||
      (asked.operation === "describe" && right.operation !== "create");
    if (!includes) return false;
    if (right.resource === "cluster" && asked.resource === "topic") {
      return asked.operation === "create";
    }
    if (right.resource !== asked.resource) return false;
    return right.isPrefix ? asked.name.startsWith(right.name) : asked.name === right.name;
  });
}

Deno.test("UserAcls.may() answers as a look at all rights would, also when it is asked again", () => {
  fc.assert(
    fc.property(
      fc.array(right, { maxLength: 6 }),
      fc.array(name, { maxLength: 5 }),
      (rights, names) => {
        const compiled = new UserAcls(rights);
        for (const resource of RESOURCES) {
          for (const each of resource === "cluster" ? [""] : [...names, ...names]) {
            for (const operation of OPERATIONS) {
              const expected = naive(rights, { operation, resource, name: each });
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

Deno.test("UserAcls answers quickly, however many rights and names there are", () => {
  const rights = Array.from({ length: 100_000 }, (_, i): AclBinding => ({
    operation: "read",
    resource: "topic",
    name: `team${i}.`,
    isPrefix: true,
  }));
  const compiled = new UserAcls(rights);
  // One look at all rights for each name would be 10,000,000,000 comparisons.
  for (let i = 0; i < 100_000; i++) assert.ok(compiled.may("read", "topic", `team${i}.logs`));
});

Deno.test("UserAcls doesn't remember long names, with which a client could fill the memory", () => {
  const rights = new UserAcls([
    { operation: "read", resource: "group", name: "a", isPrefix: true },
  ]);
  const remembered: unknown[] = [];
  const { set } = Map.prototype;
  Map.prototype.set = function (key, value) {
    remembered.push(key);
    return set.call(this, key, value);
  };
  try {
    assert.ok(rights.may("read", "group", "a".repeat(30_000)));
    assert.ok(rights.may("read", "group", "aa"));
  } finally {
    Map.prototype.set = set;
  }
  assert.deepEqual(remembered, ["aa"]);
});
