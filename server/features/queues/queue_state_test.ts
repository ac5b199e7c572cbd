import assert from "node:assert/strict";
import fc from "fast-check";
import { decodeQueues, encodeQueues } from "./queue_record.ts";
import { type Acknowledgement, CANCELS_MAX, QueueState, WAITING_MAX } from "./queue_state.ts";
import type { CurrentTime, Lease, QueuePolicy, Span } from "./queue_types.ts";

const POLICY: QueuePolicy = {
  maxAttempts: 3,
  acquiredMax: 12,
  hasDeadLetters: true,
  delayMs: (attempts) => 10 * (attempts - 1),
};
const END = 40;
const DATE_MS = 1_800_000_000_000;

const momentAt = (nowMs: number): CurrentTime => ({ nowMs, dateMs: DATE_MS + nowMs });
const leaseOf = (holder: string, untilMs: number): Lease => (
  { holder, worker: "", untilMs, isPortable: true, isPersistent: false }
);
const offsetsIn = ({ end, first }: { first: number; end: number }) =>
  Array.from({ length: end - first }, (_, at) => first + at);

/** The reference model's state of one message. */
interface Naive {
  state: "waiting" | "acquired" | "archiving" | "finished";
  attempts: number;
  dueMs: number;
  holder: string;
  untilMs: number;
  isPersistent: boolean;
  /** How each holder's last lease ended under the current leader. */
  endings: Map<string, string>;
  /** The holder whose lease expired, if that was the last counted attempt. */
  expiredLease: string | null;
}

/** Applies each operation to a queue and to a naive reference model, and compares them. */
class Both {
  state = QueueState.at(0);
  nowMs = 0;
  /** The previous leader had dead-lettered messages, and had read up to this offset. */
  doubtBefore = 0;
  /** Every seventh offset is a gap, and every fifth message is delayed. */
  readonly all: Naive[] = Array.from({ length: END }, (_, offset) => ({
    state: offset % 7 === 3 ? "finished" : "waiting",
    attempts: 0,
    dueMs: offset % 5 === 1 ? 30 : 0,
    holder: "",
    untilMs: 0,
    isPersistent: false,
    endings: new Map(),
    expiredLease: null,
  }));

  take(holder: string, count: number): number {
    const at = momentAt(this.nowMs);
    const next = this.state.nextToRead(END, at, POLICY);
    if (next === null) return -1;
    const read = { first: next.first, end: Math.min(next.end, next.first + 9) };
    const messages = offsetsIn(read).filter((offset) => offset % 7 !== 3).map((first) => (
      { first, end: first + 1, dateMs: first % 5 === 1 ? DATE_MS + 30 : 0 }
    ));
    const lease = leaseOf(holder, this.nowMs + 20);
    const spans = this.state.take({ ...read, messages }, { count, lease }, { at, policy: POLICY });
    const size = spans.flatMap(offsetsIn).length;
    for (const span of spans) {
      assert.ok(size <= [Infinity, 8, 1][span.attempt - 1]!, `attempt ${span.attempt} of ${size}`);
      for (const message of offsetsIn(span).map((offset) => this.all[offset]!)) {
        assert.ok(message.state === "waiting" && message.dueMs <= this.nowMs && count-- > 0);
        assert.equal(span.attempt, message.attempts + 1);
        Object.assign(message, {
          state: "acquired",
          holder,
          untilMs: lease.untilMs,
          isPersistent: false,
        });
      }
    }
    assert.ok(this.all.filter(({ state }) => state === "acquired").length <= POLICY.acquiredMax);
    return spans.length;
  }

  acknowledge(acks: Acknowledgement): void {
    const { action, holder } = acks;
    const standings = offsetsIn(acks).map((offset) => this.#standingOf(offset, acks));
    const acquired = this.all.filter(({ state }) => state === "acquired").length +
      standings.filter((standing) => standing === "late").length;
    const isValid = !standings.includes("lost") &&
      (action !== "renew" || acquired <= POLICY.acquiredMax);
    const ms = action === "renew" ? 50 : undefined;
    assert.equal(this.state.acknowledge({ ...acks, ms }, momentAt(this.nowMs), POLICY), isValid);
    for (const [index, standing] of isValid ? standings.entries() : []) {
      if (standing === "repeated") continue;
      const message = this.all[acks.first + index]!;
      const isLate = standing === "late";
      if (action !== "renew") message.endings.set(holder, action);
      if (isLate) message.expiredLease = null;
      if (isLate && action === "release") continue;
      if (isLate) message.attempts--;
      if (action === "accept") message.state = "finished";
      else if (action === "return") Object.assign(message, { state: "waiting", dueMs: 0 });
      else if (action !== "renew") this.#fail(message, action === "reject");
      else {
        const untilMs = this.nowMs + 50;
        Object.assign(message, {
          state: "acquired",
          holder,
          untilMs,
          isPersistent: true,
          dueMs: 0,
        });
      }
    }
  }

  #standingOf(offset: number, { action, holder }: Acknowledgement) {
    const message = this.all[offset]!;
    const ending = message.endings.get(holder);
    if (message.state === "acquired" && message.holder === holder) return "held";
    const isLapsed = message.expiredLease === holder || (action === "accept" && ending === "lapse");
    if (message.state === "waiting" && isLapsed) return "late";
    const isFinished = message.state === "finished" && offset < this.state.stored.next;
    const isInDoubt = offset < this.doubtBefore;
    const first = ending ?? (isFinished && !isInDoubt ? "accept" : "none");
    return first === action ? "repeated" : "lost";
  }

  #fail(message: Naive, isLast: boolean): void {
    message.state = ++message.attempts >= POLICY.maxAttempts || isLast ? "archiving" : "waiting";
    message.expiredLease = null;
    message.dueMs = this.nowMs + POLICY.delayMs(message.attempts);
  }

  wait(ms: number): void {
    this.nowMs += ms;
    this.state.expire(momentAt(this.nowMs), POLICY);
    for (const message of this.all) {
      if (message.state !== "acquired" || message.untilMs > this.nowMs) continue;
      this.#fail(message, false);
      message.expiredLease = message.holder;
      message.endings.set(message.expiredLease, "lapse");
    }
  }

  changeLeader(): void {
    const at = momentAt(this.nowMs);
    const record = encodeQueues([[7, this.state.stored]], at);
    this.state = new QueueState(decodeQueues(record, at).get(7)!);
    const hasDead = this.all.some(({ state }) => state === "archiving");
    this.doubtBefore = hasDead ? this.state.stored.next : 0;
    for (const message of this.all) {
      if (message.state === "acquired" && !message.isPersistent) message.state = "waiting";
      message.endings.clear();
      message.expiredLease = null;
    }
  }

  compare(): void {
    const { next } = this.state.stored;
    for (const [offset, { state }] of this.all.slice(0, next).entries()) {
      const run = this.state.runAt(offset);
      const found = !run
        ? "finished"
        : run.lease
        ? "acquired"
        : run.cause
        ? "archiving"
        : "waiting";
      assert.equal(found, state, `offset ${offset}`);
    }
  }
}

const HOLDER = fc.constantFrom("a", "b");
const STEP = fc.oneof(
  fc.tuple(HOLDER, fc.integer({ min: 1, max: 8 }))
    .map(([holder, count]) => (both: Both) => {
      both.take(holder, count);
    }),
  fc.record({
    holder: HOLDER,
    first: fc.nat(20),
    length: fc.integer({ min: 1, max: 2 }),
    action: fc.constantFrom("accept", "release", "return", "reject", "renew"),
  }).map((acks) => (both: Both) => both.acknowledge({ ...acks, end: acks.first + acks.length })),
  fc.nat(12).map((ms) => (both: Both) => both.wait(ms)),
  fc.constant((both: Both) => both.changeLeader()),
);

Deno.test("QueueState matches the reference model, also after encoding and decoding", async () => {
  await fc.assert(fc.property(fc.array(STEP, { minLength: 40, maxLength: 120 }), (steps) => {
    const both = new Both();
    for (const step of steps) {
      step(both);
      both.compare();
    }
    // Lease expiry eventually completes all messages.
    for (let round = 0; round < 30; round++, both.wait(100)) while (both.take("c", 5) >= 0);
    assert.deepEqual(
      both.all.filter(({ state }) => state === "waiting" || state === "acquired"),
      [],
    );
  }));
});

function takeFrom(state: QueueState, end: number, { dateMs = 0 } = {}) {
  const read = { first: state.stored.next, end };
  const wanted = { count: 10, lease: leaseOf("a", Infinity) };
  const at = momentAt(0);
  return state.take({ ...read, messages: [{ ...read, dateMs }] }, wanted, { at, policy: POLICY });
}

Deno.test("QueueState makes progress while one message is held, and its state record stays small", () => {
  const state = QueueState.at(0);
  takeFrom(state, 1);
  while (state.stored.next <= 100_000) {
    const [span] = takeFrom(state, 100_001);
    assert.ok(state.acknowledge({ ...span!, holder: "a", action: "accept" }, momentAt(0), POLICY));
  }
  assert.equal(state.start, 0);
  assert.ok(encodeQueues([[1, state.stored]], momentAt(0)).length < 20);
  assert.ok(state.holds({ first: 0, end: 1, holder: "a", action: "accept" }));
});

Deno.test("QueueState skips no message when too many are delayed", () => {
  const state = QueueState.at(0);
  assert.deepEqual(takeFrom(state, 2 * WAITING_MAX, { dateMs: DATE_MS + 5 }), []);
  assert.equal(state.stored.next, WAITING_MAX);
  assert.equal(state.nextToRead(2 * WAITING_MAX, momentAt(4), POLICY), null);
  assert.equal(state.msUntilChange(momentAt(4)), 1);
  assert.deepEqual(state.nextToRead(2 * WAITING_MAX, momentAt(5), POLICY), { first: 0, end: 4000 });
});

Deno.test("QueueState counts deleted pending messages as lost, except acquired ones", () => {
  const state = QueueState.at(0);
  takeFrom(state, 2);
  takeFrom(state, 5, { dateMs: DATE_MS + 5 });
  assert.equal(state.skipTo(9), 7);
  assert.deepEqual([state.stored.lost, state.stored.next, state.start], [7, 9, 0]);
  assert.equal(state.skipTo(9), 0);
});

Deno.test("QueueState.restore() waits until an archiving message is complete", () => {
  const state = QueueState.at(0);
  takeFrom(state, 1);
  state.acknowledge({ first: 0, end: 1, holder: "a", action: "reject" }, momentAt(0), POLICY);
  assert.equal(state.restore(0), "later");
  state.archive(0, state.runAt(0)!, { topic: "dlq.t", offset: 4 });
  assert.deepEqual(state.stored.deadLetterRanges, [{
    topic: "dlq.t",
    from: 4,
    count: 1,
    redriven: [],
  }]);
  assert.deepEqual(
    [state.restore(0), state.restore(0), state.restore(1)],
    ["done", "needless", "needless"],
  );
  assert.equal(state.runAt(0)!.attempts, 0);
});

Deno.test("QueueState adds the clock uncertainty to a delay", () => {
  const state = QueueState.at(0);
  takeFrom(state, 1);
  const acks = { first: 0, end: 1, holder: "a", action: "release", ms: 3000 } as const;
  state.acknowledge(acks, { ...momentAt(0), clockUncertaintyMs: () => 220 }, POLICY);
  assert.equal(state.runAt(0)!.dateMs, DATE_MS + 3220);
});

Deno.test("QueueState confirms no accept of a cancelled message, even if it has forgotten the cancel", () => {
  const state = QueueState.at(0);
  const at = { nowMs: 0, dateMs: 0 };
  const policy = { maxAttempts: 1, acquiredMax: 1, hasDeadLetters: true, delayMs: () => 0 };
  const end = CANCELS_MAX + 10;
  state.pass({ first: 0, end, messages: [{ first: 0, end, dateMs: 0 }] });
  for (let offset = 0; offset < end; offset++) state.decide(offset, "cancel", { at, policy });
  assert.equal(state.stored.ahead.length, CANCELS_MAX);
  const next = new QueueState(state.stored);
  for (let first = 0; first < end; first++) {
    assert.ok(!next.isValid({ first, end: first + 1, holder: "a", action: "accept" }, policy));
  }
});

Deno.test("QueueState.nextToRead() lets no new message overtake one that a scan has passed", () => {
  const at = momentAt(0);
  const foundIn = (span: Span) =>
    offsetsIn(span).map((first) => ({ first, end: first + 1, dateMs: first === 4 ? 2e12 : 0 }));
  const state = QueueState.at(0);
  const takeOne = () => {
    const span = state.nextToRead(END, at, POLICY)!;
    const wanted = { count: 1, lease: leaseOf("a", 1000) };
    const read = { ...span, messages: foundIn(span) };
    return state.take(read, wanted, { at, policy: POLICY })[0]!.first;
  };
  for (
    const [first, end, expected] of [[0, 5, [0, 1, 2, 3, 5, 6]], [7, 10, [7, 8, 9, 10]]] as const
  ) {
    state.pass({ first, end, messages: foundIn({ first, end }) });
    assert.deepEqual(expected.map(takeOne), expected);
  }
  // Redriven messages look the same, but take turns with the new ones.
  state.reset(20, { keepsCancels: false });
  for (const offset of [0, 1]) state.restore(offset);
  assert.deepEqual([1, 2, 3, 4].map(takeOne), [20, 0, 21, 1]);
});
