import assert from "node:assert/strict";
import { batchOf, DiskFullError, LogClosedError } from "../../../storage/mod.ts";
import { Replica } from "./replica.ts";
import { type SegmentEvent, segmentLogName } from "../segment/mod.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";

Deno.test("Replica.append() emits no event if its log was deleted meanwhile", async () => {
  const { clock, store } = await simulatedStore();
  const kinds: string[] = [];
  const replica = new Replica(store, {
    partition: "t",
    segment: 1,
    durability: null,
    emit: ({ kind }: Pick<SegmentEvent, "kind">) => kinds.push(kind),
  });
  const batch = batchOf(new Uint8Array(3));
  await clock.settle(replica.append({ position: 0, batch }));
  await clock.settle(store.delete(segmentLogName("t", 1)));
  const refused = replica.append({ position: 1, batch });
  await clock.settle(assert.rejects(refused, LogClosedError));
  assert.deepEqual(kinds, ["replicaAppend"]);
});

Deno.test("Replica.truncate() reports a truncation whose sync a full disk has rejected", async () => {
  const { clock, store } = await simulatedStore();
  const kinds: string[] = [];
  const replica = new Replica(store, {
    partition: "t",
    segment: 1,
    durability: null,
    emit: ({ kind }: Pick<SegmentEvent, "kind">) => kinds.push(kind),
  });
  const batch = batchOf(new Uint8Array(3));
  for (const position of [0, 1, 2]) await clock.settle(replica.append({ position, batch }));
  const log = replica.log!;
  const truncateTail = log.truncateTail.bind(log);
  const full = () => Promise.reject(new DiskFullError("the disk is full"));

  log.truncateTail = full;
  await clock.settle(assert.rejects(replica.truncate(1), DiskFullError));
  assert.deepEqual(await clock.settle(replica.settle()), { end: 3, durable: 3 });

  log.truncateTail = (position) => truncateTail(position).then(full);
  await clock.settle(assert.rejects(replica.truncate(1), DiskFullError));
  assert.deepEqual(await clock.settle(replica.settle()), { end: 1, durable: 1 });
  assert.deepEqual(kinds.slice(3), ["cutUnsynced"]);
});
