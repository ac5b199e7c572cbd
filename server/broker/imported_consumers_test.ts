import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import type { CommandOf } from "../metadata/mod.ts";
import { ImportedConsumers } from "./imported_consumers.ts";

/** The pool `groups` with `--memory 512MiB`. */
const POOL_BYTES = 29 * 1024 * 1024;

function importGroups(length: number): ImportedConsumers {
  const creation = fake<CommandOf<"createTopic">>({ topic: "t", firstSegment: 1, partitions: [] });
  const consumers = new ImportedConsumers(creation, POOL_BYTES);
  const offsets = Array.from(
    { length },
    (_, i) => ({ group: `${i}`.padStart(36, "g"), owner: "", offset: 1, metadata: "" }),
  );
  for (let partition = 0; partition < 12; partition++) {
    const part = { partition, cursor: 0, leaderEpoch: null, offsets, queues: [] };
    consumers.add(part, { range: { first: 0, end: 1 }, wallMs: 0 });
  }
  return consumers;
}

Deno.test("ImportedConsumers holds a week of one group per minute, and is bounded", () => {
  assert.equal(importGroups(10_080).groups.size, 10_080);
  assert.throws(() => importGroups(100_000), /too many committed offsets/);
});
