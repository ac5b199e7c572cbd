import assert from "node:assert/strict";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { PAGE_OBJECTS_MAX } from "../../../world/mod.ts";
import { segmentObjectName } from "./names.ts";
import { listEntries, listUnfolded } from "./segment_listing.ts";

const namesOf = (partition: string, length: number) =>
  Array.from({ length }, (_, at) => {
    const id = { partition, topicEpoch: 1, segment: at + 1, baseOffset: at, generation: 0 };
    return segmentObjectName("cluster", id);
  });

Deno.test("listUnfolded() skips the objects of other topics, which may be millions", async () => {
  const counts = { a: 2, b: 3, c: 1500, d: 5000, e: 2, f: 5000 };
  const wanted = ["a", "c", "e"] as const;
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
  const source = { store: { list }, prefix: "cluster" };
  await listUnfolded(source, partitions.values(), ({ name }) => visited.push(name));
  const expected = wanted.flatMap((topic) => namesOf(topic, counts[topic]));
  assert.ok(visited.join() === expected.join(), `${visited.length} objects were visited`);
  assert.equal(requests, 5);
});

Deno.test("listEntries() needs one request for the segments of a full manifest", async () => {
  const seals = Array.from({ length: PAGE_OBJECTS_MAX }, (_, at) => sealing(at + 1, 1));
  const partition = stateAfter([creation([1]), ...seals]).partitions.get("t")!;
  const objects = namesOf("t", PAGE_OBJECTS_MAX)
    .map((name) => ({ name, lengthBytes: 1, modifiedMs: 0, isArchived: false }));
  const pages = [{ objects, hasMore: true }];
  const store = { list: () => Promise.resolve(pages.pop() ?? assert.fail("a second request")) };
  const span = { partition, from: 1, last: partition.segments.at(-2)! };
  const listed = await listEntries({ store, prefix: "cluster" }, span);
  assert.equal(listed.size, PAGE_OBJECTS_MAX);
});
