import assert from "node:assert/strict";
import fc from "fast-check";
import { DelayListCache } from "./delay_list_reader.ts";
import { PartReader } from "./delay_list_part.ts";
import { DELAYED_MAX, DelayLists, LISTS_MAX, mergeLists } from "./delay_lists.ts";
import { decodeQueues, encodeQueues } from "./queue_record.ts";
import { QueueState } from "./queue_state.ts";
import type { StoredList } from "./queue_types.ts";

const BOUNDS = { runsDelayed: 2, partBytes: 48, merged: 2 };

/** A queue with delay lists, and a reference map of all due times. */
class Both {
  state = QueueState.at(0);
  lists = new DelayLists(this.state, BOUNDS);
  dateMs = 1000;
  /** The due times of the undelivered messages, by offset. */
  readonly dates = new Map<number, number>();
  readonly #log: Uint8Array[] = [];
  #endMerge: (() => void) | null = null;

  get at() {
    return { nowMs: 0, dateMs: this.dateMs };
  }

  delay(count: number, ms: number): void {
    const first = this.state.stored.next;
    const end = first + count;
    const dateMs = this.dateMs + ms;
    this.state.pass({ first, end, messages: [{ first, end, dateMs }] });
    for (let offset = first; offset < end; offset++) this.dates.set(offset, dateMs);
    if (this.lists.needsList(this.at)) this.lists.addList(this.at);
  }

  #read({ position, unsaved }: StoredList, part: number): PartReader {
    return new PartReader(unsaved?.[part] ?? this.#log[position + part]!);
  }

  /** Acknowledges all due messages, with a bounded number of steps in the delay lists. */
  work(steps: number): void {
    while (steps-- > 0) {
      const list = this.lists.next;
      if (!list || list.head.dateMs > this.dateMs) break;
      this.lists.pull(list, this.#read(list, list.part), 2);
    }
    for (const { dateMs, end, first } of [...this.state.stored.runs]) {
      for (let offset = first; dateMs <= this.dateMs && offset < end; offset++) {
        assert.ok(this.dates.get(offset)! <= this.dateMs, `${offset} comes early, or again`);
        this.dates.delete(offset);
        const policy = { maxAttempts: 1, acquiredMax: 1, hasDeadLetters: false, delayMs: () => 0 };
        this.state.decide(offset, "reject", { at: this.at, policy });
      }
    }
  }

  /** Starts a merge, or completes the one in progress. */
  async merge(): Promise<void> {
    const end = this.#endMerge;
    const { lists } = this;
    this.#endMerge = null;
    if (end !== null) return end();
    const sources = lists.toMerge();
    const merge = {
      purgedBefore: 0,
      removed: sources.map(({ removed }) => removed),
      sources,
      writer: lists.newWriter(),
    };
    const read = (list: StoredList, part: number) => Promise.resolve(this.#read(list, part));
    await mergeLists(merge, { mark: this.state.stored.mark, read });
    this.#endMerge = () => lists.replace(merge);
  }

  changeLeader(): void {
    for (const list of this.state.stored.lists) {
      if (list.unsaved !== null) list.position = this.#log.push(...list.unsaved) - list.parts;
    }
    // Decode as if nothing were due yet. A run that is stored as due stays due when the clock goes
    // backwards.
    const at = { nowMs: 0, dateMs: 0 };
    this.state = new QueueState(
      decodeQueues(encodeQueues([[1, this.state.stored]], at), at).get(1)!,
    );
    this.lists = new DelayLists(this.state, BOUNDS);
    this.#endMerge = null;
  }
}

const STEP = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.tuple(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 1, max: 30 }))
      .map(([count, ms]) => (both: Both) => both.delay(count, ms)),
  },
  fc.nat(8).map((steps) => (both: Both) => both.work(steps)),
  fc.integer({ min: -10, max: 15 }).map((ms) => (both: Both) => {
    both.dateMs += ms;
  }),
  fc.constant((both: Both) => both.merge()),
  fc.nat(2).map((dice) => (both: Both) => dice === 0 ? both.changeLeader() : both.merge()),
);

Deno.test("DelayLists delivers each message once and never early, across merges, failovers and clock skew", () =>
  fc.assert(fc.property(fc.array(STEP, { minLength: 80, maxLength: 160 }), async (steps) => {
    const both = new Both();
    for (const step of steps) {
      await step(both);
      const { delayed, due } = both.lists.counts(both.at);
      assert.equal(due + delayed + both.state.unacquired, both.dates.size);
      assert.ok(both.state.start <= Math.min(...both.dates.keys()));
    }
    both.dateMs += 10_000;
    both.work(Infinity);
    assert.deepEqual(
      [both.dates.size, both.state.stored.lists, both.state.stored.lost],
      [0, [], 0],
    );
  })));

Deno.test("DelayLists creates no list beyond its limits", () => {
  const many = new Both();
  for (let count = 0; count <= LISTS_MAX; count++) many.delay(3, 1);
  assert.deepEqual([many.state.stored.lists.length, many.state.unacquired], [LISTS_MAX, 3]);
  const long = new Both();
  long.delay(3, 1);
  long.state.stored.lists[0]!.left = DELAYED_MAX - 3;
  long.delay(3, 1);
  long.delay(3, 1);
  assert.deepEqual([long.state.stored.lists.length, long.state.unacquired], [2, 3]);
});

Deno.test("DelayListCache bounds the number of cached parts", () => {
  const bytesMax = 1024 * 1024;
  const node = new DelayListCache(bytesMax);
  const length = bytesMax / node.bounds.partBytes + 1;
  const lists = Array.from({ length }, () => ({ part: 0 }) as StoredList);
  for (const list of lists) node.put(list, { part: 0, reader: null });
  assert.deepEqual(lists.filter((list) => node.cached(list) === undefined).length, 1);
});
