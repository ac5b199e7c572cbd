import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import { crc32cByTables, DiskFullError, TooLargeError } from "../../../../storage/mod.ts";
import { sleep } from "../../../../world/mod.ts";
import { RealClock } from "../../../../world/real/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { OutcomeUnknownError, UnavailableError } from "../../../common/mod.ts";
import { decodeBatchHeader } from "../../../records/mod.ts";
import { appendMessages, KeyReusedError } from "../../../broker/mod.ts";
import { appendLines } from "./appends.ts";
import { problemOf } from "./problems.ts";

Deno.test("appendLines() reports how many lines were stored before and after a rejected one", async () => {
  const clock = new RealClock();
  const counts: number[] = [];
  const third = Promise.withResolvers<void>();
  let end = 0;
  const append = async (_partition: string, batch: Uint8Array) => {
    const { recordCount } = decodeBatchHeader(batch);
    counts.push(recordCount);
    if (counts.length === 2) {
      await third.promise;
      // The disk still has space for the smaller batch that follows.
      throw new DiskFullError("no room");
    }
    if (counts.length === 3) third.resolve();
    end += recordCount;
    return end - recordCount;
  };
  const broker = fake<Broker>({
    describeTopic: () => Promise.resolve(null),
    openAppends: () => ({ append }),
    partitions: { forKey: () => Promise.resolve("logs") },
  });
  async function* lines(): AsyncGenerator<Uint8Array> {
    for (const length of [100, 300_000, 300_000, 100]) {
      yield new TextEncoder().encode(`${"x".repeat(length)}\n`);
    }
    await third.promise;
    for (;;) {
      await sleep(clock, 1);
      yield new TextEncoder().encode("later\n");
    }
  }
  const parts = { broker, clock, connection: 0, crc32c: crc32cByTables, maxFrameBytes: 1e6 };
  const options = { lines: lines(), onStored: () => {}, partition: undefined };
  await assert.rejects(appendLines(parts, "logs", options), {
    status: 504,
    code: "outcomeUnknown",
    storedLines: 2,
    message: /: 2 lines were stored before the error, and 1 after it$/,
  });
  assert.deepEqual(counts, [2, 1, 1]);
});

Deno.test("appendLines() fails with a retriable code only if it stored no line", async () => {
  const unavailable = new UnavailableError("no leader");
  /**
   * Each line becomes one batch, and all batches are in flight together. `null` is a stored batch.
   */
  const problemAfter = async (...outcomes: (Error | null)[]) => {
    const allSent = Promise.withResolvers<void>();
    let sent = 0;
    const append = async () => {
      const error = outcomes[sent++];
      if (sent === outcomes.length) allSent.resolve();
      await allSent.promise;
      return error ? Promise.reject(error) : 0;
    };
    const broker = fake<Broker>({
      describeTopic: () => Promise.resolve(null),
      openAppends: () => ({ append }),
      partitions: { forKey: () => Promise.resolve("logs") },
    });
    const clock = new RealClock();
    const parts = { broker, clock, connection: 0, crc32c: crc32cByTables, maxFrameBytes: 1e6 };
    const line = new TextEncoder().encode(`${"x".repeat(300_000)}\n`);
    const lines = ReadableStream.from(outcomes.map(() => line));
    const options = { lines, onStored: () => {}, partition: undefined };
    const { code, storedLines } = problemOf(
      await appendLines(parts, "logs", options).catch((e) => e),
    );
    return [code, storedLines];
  };
  assert.deepEqual(await problemAfter(unavailable, unavailable), ["unavailable", 0]);
  assert.deepEqual(await problemAfter(null, unavailable), ["outcomeUnknown", 1]);
  assert.deepEqual(await problemAfter(unavailable, null), ["outcomeUnknown", 0]);
  const timeout = new OutcomeUnknownError("timed out");
  assert.deepEqual(await problemAfter(unavailable, timeout), ["outcomeUnknown", 0]);
  assert.deepEqual(await problemAfter(null, new TooLargeError("long line")), ["tooLarge", 1]);
});

Deno.test("appendLines() keeps batches within the topic's size limit", async () => {
  const lengths: number[] = [];
  let end = 0;
  const append = async (_partition: string, batch: Uint8Array) => {
    await Promise.resolve();
    lengths.push(batch.length);
    const { recordCount } = decodeBatchHeader(batch);
    end += recordCount;
    return end - recordCount;
  };
  const broker = fake<Broker>({
    describeTopic: () => Promise.resolve({ settings: { "max.message.bytes": "1000" } }),
    openAppends: () => ({ append }),
    partitions: { forKey: () => Promise.resolve("logs") },
  });
  async function* lines(): AsyncGenerator<Uint8Array> {
    await Promise.resolve();
    yield new TextEncoder().encode(`${"x".repeat(100)}\n`.repeat(200) + "x".repeat(900));
  }
  const clock = new RealClock();
  const parts = { broker, clock, connection: 0, crc32c: crc32cByTables, maxFrameBytes: 1e6 };
  const options = { lines: lines(), onStored: () => {}, partition: undefined };
  const { count, lastOffset } = await appendLines(parts, "logs", options);
  assert.deepEqual([count, lastOffset], [201, 200]);
  assert.ok(Math.max(...lengths) <= 1000 && lengths.length < 30, lengths.join());
});

Deno.test("appendMessages() reports whether other partitions stored some of the messages", async () => {
  const failing = new Set<string>();
  let rejection: Error = new UnavailableError("no leader");
  const append = async (partition: string) => {
    await Promise.resolve();
    if (failing.has(partition)) throw rejection;
    return 7;
  };
  const broker = fake<Broker>({
    tables: { partitionsWith: () => Promise.resolve(null) },
    openAppends: () => ({ append }),
    partitions: { forKey: (_name, { key }) => Promise.resolve(`logs/${key}`) },
  });
  const clock = new RealClock();
  const parts = { broker, clock, connection: 0, crc32c: crc32cByTables, maxFrameBytes: 1e6 };
  const messages = [0, 1, 1].map((key) => ({ key: Uint8Array.of(key), value: null, headers: [] }));
  const send = () => appendMessages(parts, "logs", { idempotencyKey: undefined, messages });
  assert.deepEqual((await send()).map(({ offset }) => offset), [7, 7, 8]);
  failing.add("logs/0");
  await assert.rejects(send(), {
    name: "OutcomeUnknownError",
    message: /^stored 2 of 3 messages; other partitions failed \(unavailable: no leader\)/,
  });
  rejection = new KeyReusedError();
  await assert.rejects(send(), {
    name: "KeyReusedError",
    message: /use a new key: stored 2 of 3 messages$/,
  });
  rejection = new UnavailableError("no leader");
  failing.add("logs/1");
  await assert.rejects(send(), UnavailableError);
});
