import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { TopicInfo } from "../../metadata/mod.ts";
import { rejectionOfValues } from "./put_values.ts";
import { ruleTimeOf } from "./topic_rules.ts";

Deno.test("rejectionOfValues() keeps each value's verdict when the topic's limit changes", () => {
  const values = [new Uint8Array(1000), new Uint8Array(3000)];
  for (const limit of ["500", "100000"]) {
    const topic = fake<TopicInfo>({ name: "t", settings: { "max.message.bytes": "2000" } });
    const { errorOf } = rejectionOfValues(values, { topic, time: ruleTimeOf(new SimClock()) })!;
    Object.assign(topic, { settings: { "max.message.bytes": limit } });
    assert.deepEqual(values.map((value) => errorOf(value) === null), [true, false]);
  }
});
