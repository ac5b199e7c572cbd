import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf } from "../../../storage/mod.ts";
import { corruptText } from "../../../tests/helpers/storage/corrupt_text.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { silentLogger } from "../../../world/mod.ts";
import { Scrub } from "./scrub.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";

const SEGMENTS = 3;
const RECORDS = 50;

async function setUp() {
  const { clock, random, drive, store } = await simulatedStore();
  const payloads = Array.from({ length: RECORDS }, () => new Uint8Array(200).fill(1));
  for (let segment = 1; segment <= SEGMENTS; segment++) {
    const log = store.create(`segment/t/${segment}`);
    for (const payload of payloads) await clock.settle(log.append(batchOf(payload)));
  }
  let corruptions = 0;
  const scrub = new Scrub({
    jobs: silentJobs(clock),
    store,
    clock,
    random,
    logger: silentLogger,
    bytesPerSecond: 100_000,
    isSoleReplica: () => false,
    onCorruption: () => corruptions++,
  });
  return { clock, drive, store, scrub, corruptions: () => corruptions };
}

const HOUR_MS = 3600 * 1000;

Deno.test("Scrub reads every segment once a day, within its rate", async () => {
  const { clock, scrub } = await setUp();
  scrub.start();
  await clock.runFor(9_999);
  assert.equal(scrub.progress.bytes, 0);
  await clock.runFor(100);
  const { bytes } = scrub.progress;
  // One read may be early.
  assert.ok(bytes > 0 && bytes < RECORDS * 250, `${bytes} bytes in 100 ms`);
  await clock.runFor(HOUR_MS);
  const { passes, segments, segmentsLeft, corrupt } = scrub.progress;
  assert.deepEqual(
    { passes, segments, segmentsLeft, corrupt },
    { passes: 1, segments: 3, segmentsLeft: 0, corrupt: 0 },
  );
  await clock.runFor(24 * HOUR_MS);
  assert.deepEqual([scrub.progress.passes, scrub.progress.segments], [2, 6]);
  scrub.stop();
  await clock.runFor(48 * HOUR_MS);
  assert.equal(scrub.progress.passes, 2);
});

Deno.test("Scrub finds corruption in segments and in internal logs, and counts them separately", async () => {
  const { clock, drive, store, scrub, corruptions } = await setUp();
  const logs = [
    { log: store.get("segment/t/2")!, text: "in a segment" },
    { log: store.create("raft/log"), text: "in its own" },
  ];
  for (const { log, text } of logs) {
    await clock.settle(log.append(batchOf(new TextEncoder().encode(text))));
    for (let i = 0; i < RECORDS; i++) await clock.settle(log.append(batchOf(new Uint8Array(200))));
  }
  for (const { text } of logs) corruptText(drive, text);
  scrub.start();
  await clock.runFor(HOUR_MS);
  const { passes, segments, corrupt, corruptInternalLogs } = scrub.progress;
  assert.deepEqual(
    { passes, segments, corrupt, corruptInternalLogs },
    { passes: 1, segments: SEGMENTS, corrupt: 1, corruptInternalLogs: 1 },
  );
  assert.equal(corruptions(), 1);
  scrub.stop();
});

Deno.test("Scrub treats an unreadable sector as corrupt unless a retry succeeds", async () => {
  for (const times of [1, Infinity]) {
    const { clock, drive, store, scrub, corruptions } = await setUp();
    const own = store.create("raft/log");
    for (let i = 0; i < RECORDS; i++) await clock.settle(own.append(batchOf(new Uint8Array(200))));
    drive.fail({ op: "read", code: "Io", times });
    scrub.start();
    await clock.runFor(HOUR_MS);
    scrub.stop();
    assert.equal(scrub.progress.corruptInternalLogs, times === 1 ? 0 : 1);
    const damaged = store.list().filter(({ damage }) => damage.length > 0).length;
    const expected = times === 1 ? 0 : SEGMENTS;
    assert.deepEqual(
      [scrub.progress.corrupt, corruptions(), damaged],
      [expected, expected, expected],
    );
  }
});

Deno.test("Scrub reads the stored bytes in 14 days, if no rate is configured", async () => {
  const { clock, random, store } = await simulatedStore();
  const log = store.create("segment/t/1");
  await clock.settle(log.append(batchOf(new Uint8Array(200))));
  const rateWith = async (fileBytes: number) => {
    const scrub = new Scrub({
      clock,
      random,
      jobs: silentJobs(clock),
      logger: silentLogger,
      store: fake<typeof store>({
        list: () => store.list(),
        get: (name: string) => store.get(name),
        stats: { fileBytes },
        unusedBytes: 0,
      }),
      bytesPerSecond: undefined,
      isSoleReplica: () => false,
      onCorruption: () => {},
    });
    scrub.start();
    await clock.runFor(HOUR_MS);
    scrub.stop();
    return scrub.progress.bytesPerSecond;
  };
  assert.deepEqual([await rateWith(1e9), await rateWith(20e12)], [1_000_000, 16_534_392]);
});
