import assert from "node:assert/strict";
import {
  batchOf,
  type Log,
  openLogStore,
  type RecordBatch,
  RecordBatchBuilder,
} from "../../../storage/mod.ts";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { BoundedLog, readMessagesBefore } from "./bounded_log.ts";

const LIMITS = { maxBytes: 1e6 };

function batchRecord(value: string): RecordBatch {
  const records = new RecordBatchBuilder();
  records.addBatch(producedBatch({ values: [value] }), { messages: 1, timestampMs: 0 });
  return records.copy();
}

/** A replica with exactly the sealed records: a batch, a control record, and another batch. */
async function sealedReplica(): Promise<{ clock: SimClock; log: Log }> {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random, latencyMs: { min: 1, max: 1 } });
  const store = await clock.settle(openLogStore({ disk: drive.mount(), clock, random }));
  const log = store.create("segment/t/1");
  for (
    const records of [batchRecord("a"), batchOf(Uint8Array.of(1), "control"), batchRecord("b")]
  ) {
    await clock.settle(log.append(records));
  }
  return { clock, log };
}

/**
 * Delivers records beyond the seal after each bounds check, just before the log serves the read.
 */
function withLateAppends(log: Log): Log {
  const arrive = async () => {
    await log.append(batchRecord("late"));
    await log.append(batchOf(Uint8Array.of(2), "control"));
  };
  return new Proxy(log, {
    get(target, name: keyof Log) {
      const member = target[name];
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => arrive().then(() => Reflect.apply(member, target, args));
    },
  });
}

Deno.test("BoundedLog returns no record that arrives during a read", async () => {
  const { clock, log } = await sealedReplica();
  const sealed = await clock.settle(log.read(0, LIMITS));
  const bounded = new BoundedLog(withLateAppends(log), 3);
  assert.deepEqual((await clock.settle(bounded.readAt(0, LIMITS))).bytes, sealed.bytes);
  assert.deepEqual((await clock.settle(bounded.readAppendsAt(0, 1e6))).bytes, sealed.bytes);
  assert.equal((await clock.settle(bounded.locateAt(0)))?.to ?? 3, 3);
  await assert.rejects(clock.settle(bounded.readAt(3, LIMITS)), UnavailableError);
  await assert.rejects(clock.settle(bounded.locateAt(3)), UnavailableError);
});

Deno.test("BoundedLog.readLastControl() rejects a control record that arrives during the read", async () => {
  const { clock, log } = await sealedReplica();
  const lastControlOf = (source: Log, length: number) =>
    clock.settle(new BoundedLog(source, length).readLastControl());
  assert.deepEqual(await lastControlOf(log, 3), Uint8Array.of(1));
  await assert.rejects(lastControlOf(log, 4), /but the segment was sealed at 4/);
  await assert.rejects(
    lastControlOf(withLateAppends(log), 3),
    /but the segment was sealed at 3/,
  );
});

Deno.test("BoundedLog waits for a record that isn't written yet, and fails for a missing one", async () => {
  const { clock, log } = await sealedReplica();
  log.append(batchRecord("c"));
  const bounded = new BoundedLog(log, 5);
  assert.equal((await clock.settle(bounded.readAt(3, LIMITS))).count, 1);
  await assert.rejects(clock.settle(bounded.readAt(4, LIMITS)), UnavailableError);
  assert.throws(() => new BoundedLog(undefined, 1), UnavailableError);
});

Deno.test("readMessagesBefore() returns no message that arrives during the read", async () => {
  const { clock, log } = await sealedReplica();
  const read = (offset: number) =>
    clock.settle(readMessagesBefore(withLateAppends(log), { offset, end: 2, limits: LIMITS }));
  assert.equal((await read(0)).messages.count, 2);
  await assert.rejects(read(2), UnavailableError);
});
