import assert from "node:assert/strict";
import { AbortLists } from "./abort_lists.ts";
import type { Routes } from "./routes.ts";
import { abortList } from "../../replication/mod.ts";
import { encodeField } from "../../../world/mod.ts";

Deno.test("AbortLists evicts the oldest lists above its memory limit", async () => {
  const ranges = Array.from({ length: 1000 }, (_, at) => ({ producerId: 1n, first: at, last: at }));
  let calls = 0;
  const call = () => {
    calls++;
    return Promise.resolve(encodeField(abortList, { beforeAt: null, ranges }));
  };
  const peers = { call, isConnected: () => true };
  const routes = {
    nodeId: 1,
    peers,
    segments: {},
    partitionNow: () => undefined,
  } as unknown as Routes;
  const bytesMax = 300_000, lists = new AbortLists(bytesMax);
  const read = (segment: number) => {
    const source = { partition: "t", segment, position: 1, isLength: true, replicas: [2] };
    return lists.within(routes, source, { start: 0, end: 1 });
  };
  for (let segment = 0; segment < 10; segment++) await read(segment);
  assert.ok(lists.usedBytes > bytesMax / 2 && lists.usedBytes <= bytesMax, `${lists.usedBytes}`);
  await read(9);
  assert.equal(calls, 10);
  await read(0);
  assert.equal(calls, 11);
});
