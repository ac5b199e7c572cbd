import assert from "node:assert/strict";
import { defaultTextOf } from "../../server/common/mod.ts";
import { allSettings } from "./all_settings.ts";

Deno.test("allSettings() have unique names in Kafka's style, descriptions, and valid defaults", () => {
  const all = allSettings();
  assert.equal(new Set(all.map(({ name, scope }) => `${scope} ${name}`)).size, all.length);
  for (const setting of all) {
    const { description, name, type, variable } = setting;
    const text = defaultTextOf(setting);
    assert.match(name, /^[a-z\d]+(\.[a-z\d]+)*$/);
    assert.match(description, /\.$/, name);
    if (name.endsWith(".ms")) assert.equal(type.unit, "milliseconds", name);
    if (setting.scope !== "process") {
      assert.notEqual(setting.kafka, undefined, `${name} must declare whether Kafka has it`);
    }
    if (text === undefined) {
      assert.ok(
        variable === undefined || (setting.scope === "cluster" && !setting.safest),
        `a node must start without ${name}`,
      );
    } else {
      assert.ok(type.isValid(text), name);
      assert.deepEqual(type.decode(text), setting.default, name);
    }
  }
});
