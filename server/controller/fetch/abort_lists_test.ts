import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { findAborts } from "./abort_lists.ts";
import type { Routes } from "../routing/routes.ts";
import { abortList } from "../../replication/mod.ts";
import { RANK } from "../../common/mod.ts";
import { encodeField } from "../../../world/mod.ts";

Deno.test("findAborts() evicts the oldest lists above half of the cache", async () => {
  const ranges = Array.from({ length: 1000 }, (_, at) => ({ producerId: 1n, first: at, last: at }));
  let calls = 0;
  const call = () => {
    calls++;
    return Promise.resolve(encodeField(abortList, { beforeAt: null, ranges }));
  };
  const peers = { call };
  const bytesMax = 300_000;
  const routes = fake<Routes>({
    ...newReadMemory(undefined, 2 * bytesMax),
    nodeId: 1,
    peers,
    rankOf: () => RANK.healthy,
    segments: {},
    partitionNow: () => undefined,
  });
  const read = (segment: number) => {
    const source = { partition: "t", segment, position: 1, isLength: true, replicas: [2] };
    return findAborts(routes, source, { start: 0, end: 1 });
  };
  for (let segment = 0; segment < 10; segment++) await read(segment);
  const { usedBytes } = routes.cache;
  assert.ok(usedBytes > bytesMax / 2 && usedBytes <= bytesMax, `${usedBytes}`);
  await read(9);
  assert.equal(calls, 10);
  await read(0);
  assert.equal(calls, 11);
});
