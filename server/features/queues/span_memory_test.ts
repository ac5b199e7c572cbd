import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { EndedLeases } from "./ended_leases.ts";
import { GapScanner, ScanLimiter, type ScannedPartition } from "./gap_scanner.ts";
import type { QueueSettings } from "./queue_settings.ts";
import { QueueState } from "./queue_state.ts";
import { SpanAllowance, SPANS_MIN } from "./span_memory.ts";
import { Shares } from "../../quotas/mod.ts";

const SPANS_MAX = 1000;
const QUEUES = 10;

Deno.test("EndedLeases of many queues stay within their owner's share, and keep the newest entries", () => {
  const memory = new Shares(SPANS_MAX);
  const fill = (owner: string) => {
    const ended = new EndedLeases(0);
    const allowance = new SpanAllowance(memory, owner);
    ended.allowance = allowance;
    for (let first = 0; first < 1000; first += 2) {
      ended.add({ first, end: first + 1 }, { holder: "h", ending: "release" });
    }
    const history = ended.historyOf({ first: 0, end: 1000 }, "h");
    const endings = Array.from({ length: 1000 }, (_, offset) => history.endingOf(offset));
    assert.equal(endings[998], "release");
    return { allowance, count: endings.filter(Boolean).length };
  };
  const greedy = Array.from({ length: QUEUES }, () => fill("greedy"));
  assert.deepEqual([greedy[0]!.count, greedy.at(-1)!.count], [500, SPANS_MIN]);
  const modest = fill("modest");
  assert.ok(modest.count > 100 && memory.total <= SPANS_MAX);
  for (const { allowance } of [...greedy, modest]) allowance.close();
  assert.equal(memory.total, 0);
});

/** A partition in which every second offset has a message. */
function partitionWithGaps(clock: SimClock, end: number): ScannedPartition {
  const read = (_reader: unknown, _name: string, { first }: { first: number }) => {
    const messages = Array.from({ length: end / 2 }, (_, i) => ({ first: 2 * i, end: 2 * i + 1 }))
      .filter((message) => message.first >= first);
    const bytes = new Uint8Array();
    return { first, end, messages, invalid: [], unreadable: [], bytes, sizeBytes: 1, release() {} };
  };
  return fake<ScannedPartition>({
    name: "t",
    now: () => ({ dateMs: 0 }),
    readableRange: () => ({ first: 0, end }),
    deps: {
      clock,
      reads: { read: (queue, name, range) => Promise.resolve(read(queue, name, range)) },
      routes: { partitionNow: () => ({}) },
      scanJob: { forget() {}, failed: assert.ifError },
      scans: new ScanLimiter(clock),
    },
  });
}

Deno.test("GapScanners of many queues stay within their owner's share, and never undercount", async () => {
  const clock = new SimClock();
  const memory = new Shares(SPANS_MAX);
  const end = 1000;
  const counts: number[] = [];
  for (let queue = 0; queue < QUEUES; queue++) {
    const scanner = new GapScanner(partitionWithGaps(clock, end), {
      name: "q",
      state: QueueState.at(0),
      settings: () => ({ isUncommitted: false }) as QueueSettings,
      allowance: new SpanAllowance(memory, "greedy"),
      update: () => assert.fail("no message is delayed"),
      onPassed() {},
    });
    assert.ok(await clock.settle(scanner.scan({ isForReport: true })));
    counts.push(scanner.messagesIn({ first: 0, end }));
  }
  assert.deepEqual([counts[0], counts.at(-1)], [end / 2, end - SPANS_MIN]);
  assert.ok(memory.total <= SPANS_MAX);
});
