import assert from "node:assert/strict";
import { budgetOf } from "./budgets.ts";
import { DAY_BUGS, detectionsOf } from "./bugs.ts";
import { CLIENTS, isKafkaClient } from "./clients.ts";
import { readRecording, type Row } from "./record.ts";
import type { DayEvent, Finding, Kind } from "./timeline.ts";
import { judge } from "./verdicts.ts";

const KAFKA: Row[] = [
  { client: "a", cause: "stop", measure: "redelivery", values: [0, 10, 3] },
  { client: "a", cause: "stop", measure: "delayMs", values: [20_000] },
  { client: "a", cause: "stop", measure: "exit", values: [1] },
  { client: "a", cause: "move", measure: "reorder", values: [1] },
];

function finding(kind: Kind, second: number): Finding {
  return { type: "finding", timeMs: 1000 * second, source: "a", kind, text: "" };
}

function stop(second: number): DayEvent {
  return { type: "disruption", cause: "stop", timeMs: 1000 * second, endMs: 1000 * (second + 5) };
}

/**
 * A run of 400 seconds with a stop at 100. One of its two partitions delivers nothing during `gap`.
 */
function run(events: DayEvent[], [from, to] = [0, 0]) {
  const deliveries = Array.from({ length: 401 }, (_, second): DayEvent[] => {
    const sent = { type: "delivery", client: "a", sentMs: 1000 * second } as const;
    const arrival = from <= second && second < to ? to : second;
    return [
      { ...sent, partition: "t/0", timeMs: sent.sentMs },
      { ...sent, partition: "t/1", timeMs: 1000 * arrival },
    ];
  });
  const verdict = judge([stop(100), ...deliveries.flat(), ...events], KAFKA);
  return { ...verdict, kinds: [...new Set(verdict.failures.map(({ kind }) => kind))] };
}

Deno.test("budgetOf() doubles the client's worst outcome on Kafka", () => {
  assert.deepEqual(budgetOf({ client: "a", cause: "stop" }, { kafka: KAFKA, share: 1 }), {
    redelivery: 20,
    delayMs: 40_000,
    exit: 2,
    reorder: 12,
  });
  assert.deepEqual(budgetOf({ client: "a", cause: "move" }, { kafka: KAFKA, share: 1 }), {
    reorder: 12,
  });
  assert.deepEqual(budgetOf({ client: "b", cause: "stop" }, { kafka: KAFKA, share: 1 }), {});
});

Deno.test("The recording has all clients, and allows a loss only with acks=0", () => {
  const rows = readRecording();
  assert.deepEqual(
    new Set(rows.map(({ client }) => client)),
    new Set(CLIENTS.filter(isKafkaClient)),
  );
  assert.deepEqual(
    CLIENTS.filter((client) => budgetOf({ client, cause: "stop" }, { kafka: rows, share: 1 }).loss),
    [
      "kafka-go",
    ],
  );
});

Deno.test("judge() limits each effect at each stop", () => {
  const repeats = (count: number, second: number) =>
    Array(count).fill(finding("redelivery", second));
  assert.deepEqual(run([...repeats(100, 101), stop(200), ...repeats(100, 201)]).kinds, []);
  assert.deepEqual([20, 21].map((count) => run(repeats(count, 101)).overBudget.length), [0, 1]);
  assert.deepEqual(run([...repeats(101, 101), stop(200)]).kinds, ["redelivery"]);
  for (
    const kind of ["loss", "skip", "duplicate", "failed send", "wrong content", "stall"] as const
  ) {
    assert.deepEqual(run([finding(kind, 101)]).kinds, [kind]);
  }
});

Deno.test("judge() allows fewer repeats at a lower rate", () => {
  const rate = { type: "rate", timeMs: 0, share: 0.75 } as const;
  const kindsOf = (count: number) =>
    run([rate, ...Array(count).fill(finding("redelivery", 101))]).kinds;
  assert.deepEqual([kindsOf(75), kindsOf(76)], [[], ["redelivery"]]);
});

Deno.test("judge() ends a window when all partitions have recovered, or at its bound", () => {
  for (const kind of ["redelivery", "client log"] as const) {
    assert.deepEqual(run([finding(kind, 99)]).kinds, [kind]);
    assert.deepEqual(run([finding(kind, 110)]).kinds, []);
    assert.deepEqual(run([finding(kind, 111)]).kinds, [kind]);
    assert.deepEqual(run([finding(kind, 129)], [100, 130]).kinds, []);
    assert.ok(run([finding(kind, 226)], [100, 300]).kinds.includes(kind));
  }
  assert.equal(run([finding("client log", 101)]).listed.length, 1);
  assert.equal(run([stop(106)]).coverage.get("a"), 16 / 400);
});

Deno.test("judge() lists a stall beyond its budget, and fails a long one", () => {
  assert.deepEqual(run([], [100, 140]).overBudget, []);
  for (const gap of [[100, 141], [100, 220], [200, 221], [200, 260]] as [number, number][]) {
    const { kinds, overBudget } = run([], gap);
    assert.deepEqual([kinds, overBudget[0]?.kind], [[], "stall"]);
  }
  assert.deepEqual(run([], [100, 221]).kinds, ["stall"]);
  assert.deepEqual(run([], [200, 261]).kinds, ["stall"]);
  assert.deepEqual(run([], [40, 101]).kinds, ["stall"]);
});

Deno.test("judge() fails a node's warning, even during a stop", () => {
  assert.deepEqual(run([{ ...finding("node warning", 101), source: "primary 1" }]).kinds, [
    "node warning",
  ]);
});

Deno.test("judge() allows a null member id only from Platformatic", () => {
  const kindsOf = (client: string) => {
    const reason = `client id "${client}": Non-nullable field "memberId" is null near byte 19.`;
    const text = `disconnected a client reason=${JSON.stringify(reason)}`;
    return run([{ ...finding("node warning", 101), source: "primary 1", text }]).kinds;
  };
  assert.deepEqual([kindsOf("platformatic"), kindsOf("kafkajs")], [[], ["node warning"]]);
});

Deno.test("judge() fails steady growth, but no cycle, step or warm-up", () => {
  const kindsOf = (heapAt: (minute: number) => number) =>
    run(Array.from({ length: 24 }, (_, i) => ({
      type: "sample",
      timeMs: 5000 * i,
      node: "primary 1",
      heapMiB: 50 + heapAt(i / 12),
      buffersMiB: 9,
      residentMiB: 200,
      descriptors: 80,
    }))).kinds;
  const cycle = (minute: number) => 40 * (minute % 0.5);
  assert.deepEqual(kindsOf((minute) => 3 * minute + cycle(minute)), ["growth"]);
  assert.deepEqual(kindsOf(cycle), []);
  assert.deepEqual(kindsOf((minute) => minute > 1 ? 30 : 0), []);
  assert.deepEqual(kindsOf((minute) => 30 * Math.min(minute, 1)), []);
});

Deno.test("detectionsOf() needs the expected failure from a program that works", () => {
  const bug = DAY_BUGS["slowLeak"]!;
  const growth = { ...finding("growth", 1), source: "primary 1", text: "heapMiB 1 2 3 4" };
  assert.deepEqual(detectionsOf(bug, [growth, finding("stall", 1)]), [growth]);
  for (const kind of ["failed step", "exit"] as const) {
    assert.deepEqual(detectionsOf(bug, [growth, { ...growth, kind }]), []);
  }
  assert.deepEqual(
    detectionsOf(bug, [growth, { ...growth, kind: "node error", text: "x is not defined" }]),
    [],
  );
});
