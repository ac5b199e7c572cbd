import assert from "node:assert/strict";
import { creation, stateAfter } from "../../tests/helpers/metadata/mod.ts";
import { PAGE_OBJECTS_MAX } from "../../world/mod.ts";
import { segmentObjectName } from "./names.ts";
import { listUnfolded } from "./segment_listing.ts";

const namesOf = (partition: string, length: number) =>
  Array.from({ length }, (_, at) => {
    const id = { partition, bornSegment: 1, segment: at + 1, baseOffset: at, generation: 0 };
    return segmentObjectName("cluster", id);
  });

Deno.test("listUnfolded() skips the objects of other topics, which may be millions", async () => {
  const counts = { a: 2, b: 3, c: 1500, d: 5000, e: 2, f: 5000 }, wanted = ["a", "c", "e"] as const;
  const names = Object.entries(counts).flatMap(([topic, count]) => namesOf(topic, count));
  let requests = 0;
  const list = (_: string, { after = "" } = {}) => {
    requests++;
    const left = names.filter((name) => name > after);
    const objects = left.slice(0, PAGE_OBJECTS_MAX)
      .map((name) => ({ name, lengthBytes: 1, modifiedMs: 0, isArchived: false }));
    return Promise.resolve({ objects, hasMore: left.length > objects.length });
  };
  const { partitions } = stateAfter(wanted.map((topic) => creation([1], { topic })));
  const visited: string[] = [];
  const source = { store: { list }, folder: "cluster" };
  await listUnfolded(source, partitions.values(), ({ name }) => visited.push(name));
  const expected = wanted.flatMap((topic) => namesOf(topic, counts[topic]));
  assert.ok(visited.join() === expected.join(), `${visited.length} objects were visited`);
  assert.equal(requests, 5);
});
