import assert from "node:assert/strict";
import fc from "fast-check";
import { NodeLists } from "./delay_list_reader.ts";
import { PartReader } from "./delay_list_part.ts";
import { DELAYED_MAX, LISTS_MAX, mergeLists, QueueLists } from "./delay_lists.ts";
import { decodeQueues, encodeQueues } from "./queue_record.ts";
import { QueueState } from "./queue_state.ts";
import type { StoredList } from "./queue_types.ts";

const BOUNDS = { runsDelayed: 2, partBytes: 48, merged: 2 };

/** A queue with lists, and a map of all dates beside it. */
class Both {
  state = QueueState.at(0);
  lists = new QueueLists(this.state, BOUNDS);
  dateMs = 1000;
  /** By offset: the messages that haven't come yet. */
  readonly dates = new Map<number, number>();
  readonly #log: Uint8Array[] = [];
  #endMerge: (() => void) | null = null;

  get at() {
    return { nowMs: 0, dateMs: this.dateMs };
  }

  delay(count: number, ms: number): void {
    const first = this.state.stored.next, end = first + count, dateMs = this.dateMs + ms;
    this.state.pass({ first, end, messages: [{ first, end, dateMs }] });
    for (let offset = first; offset < end; offset++) this.dates.set(offset, dateMs);
    if (this.lists.wantsList(this.at)) this.lists.addList(this.at);
  }

  #read({ position, unsaved }: StoredList, part: number): PartReader {
    return new PartReader(unsaved?.[part] ?? this.#log[position + part]!);
  }

  /** Finishes what is due, with up to so many steps in lists. */
  work(steps: number): void {
    for (let list; steps-- > 0 && (list = this.lists.next) && list.head.dateMs <= this.dateMs;) {
      this.lists.pull(list, this.#read(list, list.part), 2);
    }
    for (const { dateMs, end, first } of [...this.state.stored.runs]) {
      for (let offset = first; dateMs <= this.dateMs && offset < end; offset++) {
        assert.ok(this.dates.get(offset)! <= this.dateMs, `${offset} comes early, or again`);
        this.dates.delete(offset);
        const policy = { attemptsMax: 1, acquiredMax: 1, hasDeadLetters: false, delayMs: () => 0 };
        this.state.decide(offset, "reject", { at: this.at, policy });
      }
    }
  }

  /** Begins a merge, or ends it. */
  async merge(): Promise<void> {
    const end = this.#endMerge, { lists } = this;
    this.#endMerge = null;
    if (end !== null) return end();
    const sources = lists.toMerge(), writer = lists.newWriter();
    const read = (list: StoredList, part: number) => Promise.resolve(this.#read(list, part));
    await mergeLists(sources, { mark: this.state.stored.mark, read, writer });
    this.#endMerge = () => lists.replace(sources, writer);
  }

  changeLeader(): void {
    for (const list of this.state.stored.lists) {
      if (list.unsaved !== null) list.position = this.#log.push(...list.unsaved) - list.parts;
    }
    // As if no date had come yet: a run that is stored as due stays due when the date goes back.
    const at = { nowMs: 0, dateMs: 0 };
    this.state = new QueueState(
      decodeQueues(encodeQueues([[1, this.state.stored]], at), at).get(1)!,
    );
    this.lists = new QueueLists(this.state, BOUNDS);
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
  fc.integer({ min: -10, max: 15 }).map((ms) => (both: Both) => void (both.dateMs += ms)),
  fc.constant((both: Both) => both.merge()),
  fc.nat(2).map((dice) => (both: Both) => dice === 0 ? both.changeLeader() : both.merge()),
);

Deno.test("QueueLists gives each message once and never early, with merges, other leaders and wrong dates", () =>
  fc.assert(fc.asyncProperty(fc.array(STEP, { minLength: 80, maxLength: 160 }), async (steps) => {
    const both = new Both();
    for (const step of steps) {
      await step(both);
      const { delayed, due } = both.lists.counts(both.at);
      assert.equal(due + delayed + both.state.untaken, both.dates.size);
      assert.ok(both.state.start <= Math.min(...both.dates.keys()));
    }
    both.dateMs += 10_000;
    both.work(Infinity);
    assert.deepEqual([both.dates.size, both.state.stored.lists, both.state.stored.lost], [
      0,
      [],
      0,
    ]);
  })));

Deno.test("QueueLists makes no list beyond its bounds", () => {
  const many = new Both();
  for (let count = 0; count <= LISTS_MAX; count++) many.delay(3, 1);
  assert.deepEqual([many.state.stored.lists.length, many.state.untaken], [LISTS_MAX, 3]);
  const long = new Both();
  long.delay(3, 1);
  long.state.stored.lists[0]!.left = DELAYED_MAX - 3;
  long.delay(3, 1);
  long.delay(3, 1);
  assert.deepEqual([long.state.stored.lists.length, long.state.untaken], [2, 3]);
});

Deno.test("NodeLists keeps only so many parts in memory", () => {
  const bytesMax = 1024 * 1024, node = new NodeLists(bytesMax);
  const length = bytesMax / node.bounds.partBytes + 1;
  const lists = Array.from({ length }, () => ({ part: 0 }) as StoredList);
  for (const list of lists) node.hold(list, { part: 0, reader: null });
  assert.deepEqual(lists.filter((list) => node.held(list) === undefined).length, 1);
});
