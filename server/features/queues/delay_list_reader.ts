/**
 * The lists of a queue in a partition that this node leads: reads their parts when these are due, and merges them.
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import {
  BoundedMap,
  type ListBounds,
  SerialTasks,
  UnavailableError,
  wireMessage,
} from "../../common/mod.ts";
import { isNotLeading } from "../../partitions/mod.ts";
import { PartReader } from "./delay_list_part.ts";
import type { PartitionQueues } from "./partition_queues.ts";
import { LIST_BOUNDS, mergeLists, QueueLists } from "./delay_lists.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, StoredList } from "./queue_types.ts";

/** How long workers are told to ask again while a part is read or a list is written, milliseconds. */
const BUSY_MS_MAX = 200;
/** After a failed read or merge. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 1000 });

/** A part that was read. `reader`: `null` if it is lost. */
interface HeldPart {
  readonly part: number;
  readonly reader: PartReader | null;
}

/** What the lists of a node share. */
export class NodeLists {
  readonly bounds: ListBounds;
  readonly #held: BoundedMap<StoredList, HeldPart>;
  readonly #merging = new SerialTasks();

  /** @param bytesMax Memory for the parts that messages are leaving, bytes. A merge takes up to 13 MB more. */
  constructor(bytesMax: number, bounds: ListBounds = LIST_BOUNDS) {
    this.#held = new BoundedMap(Math.floor(bytesMax / bounds.partBytes));
    this.bounds = bounds;
  }

  /** The list's present part, if it is in memory. */
  held(list: StoredList): HeldPart | undefined {
    const held = this.#held.get(list);
    return held?.part === list.part ? held : undefined;
  }

  /** Keeps a part. The one that was read longest ago makes room. */
  hold(list: StoredList, held: HeldPart): void {
    this.#held.renew(list, held);
  }

  /** Runs one merge after the other. */
  inTurn(merge: () => Promise<void>): Promise<void> {
    return this.#merging.run(merge);
  }
}

/** One per `LeaderQueue`. */
export class DelayListReader {
  /** Why nothing leaves the lists. */
  problem: string | null = null;
  readonly #partition: PartitionQueues;
  /** For the background job. */
  readonly #subject: string;
  readonly #state: QueueState;
  readonly #lists: QueueLists;
  readonly #onChange: () => void;
  #isReading = false;
  #isMerging = false;
  #isListWanted = false;
  #busyUntilMs = 0;
  #hasEnded = false;

  /** @param own `onChange`: {@link tend} has more to do, or there is room for runs again. */
  constructor(
    partition: PartitionQueues,
    own: { queue: string; state: QueueState; onChange: () => void },
  ) {
    this.#partition = partition;
    this.#subject = `${partition.name}, queue ${own.queue}`;
    this.#state = own.state;
    this.#lists = new QueueLists(own.state, partition.parts.lists.bounds);
    this.#onChange = own.onChange;
  }

  end(): void {
    this.#hasEnded = true;
  }

  /** Whether there may be work in a moment. */
  isBusy({ nowMs }: CurrentTime): boolean {
    const isAwaited = this.#isReading || (this.#isListWanted && this.#state.room === 0);
    return isAwaited && nowMs < this.#busyUntilMs;
  }

  /** Whether the next record makes room for runs. ⛔ Not on a full disk: control records may use its reserve. */
  wantsList(at: CurrentTime): boolean {
    return this.#lists.wantsList(at) && this.#partition.hasDiskSpace();
  }

  counts(at: CurrentTime): { due: number; delayed: number } {
    return this.#lists.counts(at);
  }

  /** Call it before a record is encoded. */
  beforeRecord(at: CurrentTime): void {
    this.#isListWanted = false;
    if (!this.wantsList(at)) return;
    this.#lists.addList(at);
    this.#partition.parts.clock.soon(this.#onChange);
  }

  /** Does what is due after a change of the runs, or of the time. Returns when to call it again at the latest, milliseconds. */
  tend(at: CurrentTime): number {
    const lists = this.#lists, { stored } = this.#state;
    if (!this.#isListWanted && this.wantsList(at)) {
      this.#isListWanted = true;
      this.#busyUntilMs = at.nowMs + BUSY_MS_MAX;
      this.#partition.changed();
    }
    if (stored.lists.length === 0) return Infinity;
    const { lists: before, lost } = stored;
    // A list is younger than its messages. So they were trimmed, too.
    const { firstSegment } = this.#partition;
    for (const list of before) if (!list.unsaved && list.segment < firstSegment) lists.drop(list);
    const ms = this.#pull(at);
    if (stored.lost > lost) this.#partition.parts.onLost(stored.lost - lost);
    // Otherwise the next leader would count a dropped list's messages as lost again.
    if (stored.lists !== before) this.#partition.changed();
    if (!this.#isMerging && lists.toMerge().length > 0) this.#mergeAll();
    return ms;
  }

  #pull(at: CurrentTime): number {
    const lists = this.#lists;
    for (let wanted: number | undefined, list; (list = lists.next) !== undefined;) {
      if (list.head.dateMs > at.dateMs) return list.head.dateMs - at.dateMs;
      if ((wanted ??= lists.wanted) === 0) break;
      const held = this.#partition.parts.lists.held(list);
      if (held === undefined) {
        if (!this.#isReading) this.#readNext(list, at);
        break;
      }
      wanted -= lists.pull(list, held.reader, wanted);
    }
    return Infinity;
  }

  /** Reads the list's present part, however long that takes. */
  async #readNext(list: StoredList, { nowMs }: CurrentTime): Promise<void> {
    const { clock, delayJob, lists, random } = this.#partition.parts;
    const { part } = list;
    this.#isReading = true;
    this.#busyUntilMs = nowMs + BUSY_MS_MAX;
    for (let failures = 0; !this.#hasEnded && this.#state.stored.lists.includes(list);) {
      try {
        lists.hold(list, {
          part,
          reader: await delayJob.track(this.#read(list, part), this.#subject),
        });
        break;
      } catch (error) {
        if (!isNotLeading(error)) {
          this.problem ??= `delayed messages can't be read: ${wireMessage(error)}`;
        }
        await sleep(clock, BACKOFF.delayMs(++failures, random));
      }
    }
    delayJob.forget(this.#subject);
    this.#isReading = false;
    this.problem = null;
    this.#onChange();
  }

  async #read(list: StoredList, part: number): Promise<PartReader | null> {
    const { position, segment, unsaved } = list;
    const bytes = unsaved?.[part] ??
      await this.#partition.mustLead().queues.readPart({ segment, position: position + part });
    return bytes && new PartReader(bytes);
  }

  async #mergeAll(): Promise<void> {
    const partition = this.#partition, { clock, delayJob, lists, random } = partition.parts;
    const subject = `${this.#subject}, merge`;
    this.#isMerging = true;
    for (let failures = 0; !this.#hasEnded && this.#lists.toMerge().length > 0;) {
      const isDone = partition.hasDiskSpace() &&
        await lists.inTurn(() => delayJob.track(this.#merge(() => this.#lists.toMerge()), subject))
          .then(
            () => true,
            () => false,
          );
      if (isDone) failures = 0;
      else await sleep(clock, BACKOFF.delayMs(++failures, random));
    }
    delayJob.forget(subject);
    this.#isMerging = false;
  }

  /** Writes the lists of the segments up to this one again, into the open one. Resolves when that is committed. */
  async carry(lastSegment: number): Promise<void> {
    const partition = this.#partition;
    const oldest = () =>
      this.#state.stored.lists.filter(({ segment, unsaved }) => !unsaved && segment <= lastSegment)
        .slice(0, 1);
    while (oldest().length > 0) {
      if (!partition.hasDiskSpace()) {
        throw new UnavailableError("the disks have no room for the delayed messages of a queue");
      }
      await partition.parts.lists.inTurn(() => this.#merge(oldest));
    }
  }

  /** Replaces lists by one new list. `choose` returns them. */
  async #merge(choose: () => StoredList[]): Promise<void> {
    const partition = this.#partition, lists = this.#lists;
    // So no append has two merged lists.
    if (partition.hasUnsavedLists) await partition.commit();
    const sources = choose(), writer = lists.newWriter();
    const read = (list: StoredList, part: number) =>
      partition.parts.clock.turns.next("background").then(() => this.#read(list, part));
    await mergeLists(sources, { mark: this.#state.stored.mark, read, writer });
    const { lost } = this.#state.stored;
    lists.replace(sources, writer);
    partition.parts.onLost(this.#state.stored.lost - lost);
    this.#onChange();
    await partition.commit();
  }
}
