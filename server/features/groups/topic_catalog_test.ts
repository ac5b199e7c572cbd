import assert from "node:assert/strict";
import { RE2JS } from "re2js";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { TopicInfo } from "../../metadata/mod.ts";
import { GroupError } from "./group_error.ts";
import { TopicCatalog } from "./topic_catalog.ts";

function scene(names: readonly string[]) {
  const clock = new SimClock();
  const topics = new Map<string, TopicInfo>();
  const source = { state: { topics }, topicsVersion: 0 };
  const add = (name: string) => {
    topics.set(name, fake<TopicInfo>({ name, partitions: [{}] }));
    source.topicsVersion++;
  };
  for (const name of names) add(name);
  const catalog = new TopicCatalog({ clock, source, idOf: ({ name }) => `id of ${name}` });
  const remove = (name: string) => {
    topics.delete(name);
    source.topicsVersion++;
  };
  return { add, catalog, clock, remove };
}

Deno.test("TopicCatalog matches complete topic names, and excludes internal topics", async () => {
  const { add, catalog, clock } = scene(["$offsets", "orders", "orders-eu", "old-orders"]);
  await clock.settle(catalog.prepare(["orders.*", ".*"])!);
  assert.deepEqual(catalog.matching("orders.*"), ["orders", "orders-eu"]);
  assert.equal(catalog.matching(".*")?.length, 3);
  assert.equal(catalog.find("$offsets"), undefined);
  assert.equal(catalog.prepare(["orders.*"]), undefined, "nothing has changed");
  const { version } = catalog;
  add("orders-us");
  await clock.settle(catalog.prepare(["orders.*"])!);
  assert.equal(catalog.matching("orders.*")?.length, 3);
  assert.ok(catalog.version > version);
});

Deno.test("TopicCatalog matches each name once, unless its topic was re-created", async () => {
  const { add, catalog, clock, remove } = scene(["a1", "a2", "b"]);
  const { testExact } = RE2JS.prototype;
  const tested: string[] = [];
  RE2JS.prototype.testExact = function (name) {
    tested.push(String(name));
    return testExact.call(this, name);
  };
  try {
    const matching = async () => {
      await clock.settle(catalog.prepare(["a.*"])!);
      return [catalog.matching("a.*")!.join(), tested.splice(0).join()];
    };
    assert.deepEqual(await matching(), ["a1,a2", "a1,a2,b"]);
    add("a3");
    remove("a1");
    assert.deepEqual(await matching(), ["a2,a3", "a3"]);
    add("a1");
    assert.deepEqual(await matching(), ["a2,a3,a1", "a1"]);
  } finally {
    RE2JS.prototype.testExact = testExact;
  }
});

Deno.test("TopicCatalog rejects invalid and expensive expressions", () => {
  const { catalog } = scene(["a"]);
  for (
    const pattern of ["(", "a(?=b)", "x".repeat(3000), "((.?){30}){100}", "((a{100}){100}){100}"]
  ) {
    const isRefused = (error: unknown) =>
      error instanceof GroupError && error.problem === "invalidPattern";
    assert.throws(() => catalog.prepare([pattern]), isRefused, pattern.slice(0, 30));
  }
});

Deno.test("TopicCatalog rejects an expression that is slow to compile without compiling it", () => {
  const { catalog } = scene(["a"]);
  const { compile } = RE2JS;
  const compiled: string[] = [];
  RE2JS.compile = (text, flags) => {
    compiled.push(text);
    return compile.call(RE2JS, text, flags);
  };
  try {
    const letters = "\\PL".repeat(150);
    for (const pattern of [`(?:${letters}){900}`, `(?:(?:${"a".repeat(90)}){30}){30}`, letters]) {
      assert.throws(() => catalog.prepare([pattern]), GroupError);
    }
    assert.deepEqual(compiled, []);
    const id = "[0-9a-f]{8}-([0-9a-f]{4}-){3}[0-9a-f]{12}";
    for (const pattern of [id, "logs-(19|20)[0-9]{2}-[0-9]{2}", "\\pL+[.-]\\d{1,100}"]) {
      catalog.prepare([pattern])?.catch(() => {});
    }
    assert.equal(compiled.length, 3);
  } finally {
    RE2JS.compile = compile;
  }
});

Deno.test("TopicCatalog limits each user to a fair share of expressions, and evicts unused ones", async () => {
  const { catalog, clock } = scene([]);
  let count = 0;
  const add = (user: string) => {
    void catalog.prepare([`p${count++}`], user);
  };
  assert.throws(() => {
    while (count < 2000) add("mallory");
  }, /666 by this user, 666 of 1000 in total/);
  add("alice");
  await clock.runFor(11 * 60_000);
  add("mallory");
});
