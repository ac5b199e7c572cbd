/**
 * Sends values to the nodes that lead their partitions: one list for each node and turn of the event loop.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 22 append values | the list's number (8); for each append: topic string, partition (4), segment (4), number of values (4), packed entries | answers |
 * | 23 values appended, one-way | epoch of the node that sent the list (string), its number (8), answers | |
 *
 * Answers are pairs up to the end: the place of an append in its list (4), and 0 (1) if the node doesn't lead the segment and
 * has done nothing, or 1 (1) and an answer as in `messages.ts`.
 *
 * The reply comes when all appends have their answer, and has all of them. A partition without a majority has none for seconds,
 * and the clients of the others must not wait for it. So while a list is open, its answers are also sent ahead.
 *
 * @module
 */

import { TopicNames } from "../../client/wire/mod.ts";
import { type AppendWaiter, RecordBatchBuilder } from "../../storage/mod.ts";
import {
  ByteReader,
  ByteWriter,
  listOf,
  MalformedError,
  prefetcher,
  ShortLivedMap,
  type Timer,
} from "../../world/mod.ts";
import {
  isBug,
  NameReader,
  NotLeaderError,
  OutcomeUnknownError,
  REQUEST_TIMEOUT_MS,
} from "../common/mod.ts";
import type { Values, ValueSink } from "../messages/mod.ts";
import { partitionName } from "../metadata/mod.ts";
import type { BatchAnswer } from "../replication/mod.ts";
import { METHOD, type MethodHandlers } from "../rpc/mod.ts";
import { appendHere } from "./appends.ts";
import type { Lane, Lanes } from "./lanes.ts";
import { batchAnswer } from "./routing/messages.ts";
import {
  asRequestError,
  isNotLeading,
  type Routes,
  wasCertainlyNotDone,
} from "./routing/routes.ts";
import type { ValueAppend } from "./value_groups.ts";

/** What would make a list longer begins a new one, bytes. */
const LIST_BYTES = 1024 * 1024;
/** A buffer that has grown beyond this is not kept. */
const KEPT_BYTES_MAX = 2 * LIST_BYTES;
/** How long an answer waits for the others of its list, milliseconds. */
export const ANSWERS_AHEAD_MS = 50;

/** Values that are sent, and where to. They are told their offset in the partition. */
export type ForwardedAppend = Omit<ValueAppend, "index"> & { readonly lane: Lane };

/** An append, its writer, and what that has. */
const prefetchTaken = prefetcher<TakenValues>(3, (appends, { depth, end, start }) => {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= appends[at]!.prefetch(depth);
  return bits;
});

/** The list that is being filled for a node. */
class OutgoingList implements ValueSink {
  body = new ByteWriter();
  number = 0;
  appends: ForwardedAppend[] = listOf();

  add(source: Uint8Array, start: number, end: number): void {
    this.body.bytes(source.subarray(start, end));
  }

  addPacked(source: Uint8Array, start: number, end: number): void {
    this.body.raw(source.subarray(start, end));
  }
}

/** One per node: sends lists, and takes those of others. */
export class ForwardedValues {
  readonly #routes: Routes;
  readonly #lanes: Lanes;
  readonly #names = new TopicNames();
  readonly #outgoing: Map<number, OutgoingList> = new Map();
  /** By number: the lists that wait for their reply. */
  readonly #sent = new ShortLivedMap<number, readonly ForwardedAppend[]>();
  #lists = 0;

  constructor(routes: Routes, lanes: Lanes) {
    this.#routes = routes;
    this.#lanes = lanes;
  }

  /**
   * Adds values to the list for the lane's leader. Returns false, and does nothing, if that is no connected node. More answers
   * may follow the first one, which counts. `NotLeaderError`: nothing was done. ⛔ Call {@link send} before anything is awaited.
   */
  add({ index, leader, number, topic }: Lane, append: ForwardedAppend): boolean {
    const list = this.#outgoing.get(leader) ?? this.#begin(leader);
    if (list === null) return false;
    if (list.appends.length > 0 && list.body.lengthBytes + append.lengthBytes > LIST_BYTES) {
      this.#send(leader, list);
    }
    if (list.appends.length === 0) {
      if (!this.#routes.peers.isConnected(leader)) return false;
      list.body.u64(list.number = this.#lists++);
    }
    list.body.string(topic).u32(index).u32(number).u32(append.count);
    append.addTo(list);
    list.appends.push(append);
    return true;
  }

  #begin(node: number): OutgoingList | null {
    if (node === this.#routes.nodeId) return null;
    const list = new OutgoingList();
    this.#outgoing.set(node, list);
    return list;
  }

  /** Sends all that was added. */
  send(): void {
    if (this.#outgoing.size === 0) return;
    for (const [node, list] of this.#outgoing) if (list.appends.length > 0) this.#send(node, list);
  }

  #send(node: number, list: OutgoingList): void {
    const { forwarded, peers } = this.#routes;
    const { appends, body, number } = list;
    // In the same event loop turn as the look at metadata: see `awaitDrained` in membership/availability_announcer.ts.
    forwarded.begin(node);
    this.#sent.set(number, appends);
    peers.call(node, METHOD.appendValues, body.view, { timeoutMs: REQUEST_TIMEOUT_MS })
      .then((reply) => {
        if (passAnswers(new ByteReader(reply), appends) >= appends.length) return;
        throw new OutcomeUnknownError("its leader's answer is missing");
      })
      .catch((error) => passError(error, appends))
      .finally(() => {
        this.#sent.delete(number);
        forwarded.end(node);
      });
    list.appends = listOf();
    list.body = body.lengthBytes > KEPT_BYTES_MAX ? new ByteWriter() : body.clear();
  }

  readonly handlers: MethodHandlers<"appendValues" | "valuesAppended"> = {
    appendValues: async (body, caller) => {
      const reader = new NameReader(body, this.#names);
      const list = new TakenList(this.#routes, { caller, number: reader.u64() });
      // All are read first: after an error, nothing is appended.
      const appends: TakenValues[] = listOf();
      while (reader.remainingBytes > 0) appends.push(new TakenValues(list, body, reader));
      for (const append of appends) append.lane = this.#lanes.get(append.topic, append.index);
      for (let index = 0; index < appends.length; index++) {
        prefetchTaken(appends, index);
        const append = appends[index]!;
        try {
          this.#append(append);
        } catch (error) {
          append.reject(error);
        }
      }
      return await list.reply();
    },
    valuesAppended: (body) => {
      const reader = new ByteReader(body);
      // ⛔ An earlier process of this node had lists with the same numbers.
      if (reader.string() !== this.#routes.nodeEpoch) return;
      const appends = this.#sent.get(reader.u64());
      if (appends !== undefined) passAnswers(reader, appends);
    },
  };

  #append(append: TakenValues): void {
    const { index, lane, segment, topic } = append;
    const writer = lane?.number === segment ? this.#lanes.writerOf(lane) : null;
    if (writer !== null) {
      append.baseOffset = writer.baseOffset;
      return writer.appendFor(append, append);
    }
    // An append that waits is kept longer than the body's bytes are valid.
    const batch = new RecordBatchBuilder(0);
    append.addTo(batch);
    const partition = partitionName(topic, index);
    appendHere(this.#routes, { batch, form: "values", partition, segment, write: null }).then(
      (answers) => append.answer(answers?.[0] ?? null),
      (error) => append.reject(error),
    );
  }
}

/** Returns how many there were. */
function passAnswers(reader: ByteReader, appends: readonly ForwardedAppend[]): number {
  let notLeading: Error | undefined, count = 0;
  for (; reader.remainingBytes > 0; count++) {
    const append = appends[reader.u32()];
    if (append === undefined) throw new MalformedError("An answer is for no append of the list.");
    const answer = reader.bool() ? batchAnswer.read(reader) : null;
    if (typeof answer === "number") append.resolve(answer);
    else append.reject(answer ?? (notLeading ??= new NotLeaderError("another node leads")));
  }
  return count;
}

/** The call has failed. */
function passError(error: unknown, appends: readonly ForwardedAppend[]): void {
  const notDone = wasCertainlyNotDone(error) ? new NotLeaderError("nothing was sent") : null;
  for (const append of appends) {
    append.reject(notDone ?? asRequestError(error, append.lane.partition, append.lane.segment));
  }
}

/** The answers to a list of another node. */
class TakenList {
  /** Appends without an answer. */
  #waiting = 0;
  #count = 0;
  readonly #answers = new ByteWriter();
  /** So many bytes of them were sent ahead. */
  #aheadBytes = 0;
  #timer: Timer | null = null;
  readonly #reply = Promise.withResolvers<Uint8Array>();
  readonly #routes: Routes;
  readonly #source: { caller: { nodeId: number; nodeEpoch: string }; number: number };

  constructor(
    routes: Routes,
    source: { caller: { nodeId: number; nodeEpoch: string }; number: number },
  ) {
    this.#routes = routes;
    this.#source = source;
  }

  /** Returns the place of the next append. */
  add(): number {
    this.#waiting++;
    return this.#count++;
  }

  /** `null`: this node doesn't lead the segment, and has done nothing. */
  note(index: number, answer: BatchAnswer | null): void {
    if (answer instanceof Error && isBug(answer)) this.#reportBug(answer);
    this.#answers.u32(index).bool(answer !== null);
    if (answer !== null) batchAnswer.write(this.#answers, answer);
    if (--this.#waiting === 0) this.reply();
    else this.#timer ??= this.#routes.after(ANSWERS_AHEAD_MS, () => this.#sendAhead());
  }

  /** Resolves when all have their answer. */
  reply(): Promise<Uint8Array> {
    if (this.#waiting === 0) {
      this.#timer?.cancel();
      this.#reply.resolve(this.#answers.view);
    }
    return this.#reply.promise;
  }

  /** If they get lost, the reply has them. */
  #sendAhead(): void {
    const { caller, number } = this.#source;
    const answers = this.#answers.view.subarray(this.#aheadBytes);
    this.#timer = null;
    try {
      const body = new ByteWriter().string(caller.nodeEpoch).u64(number).raw(answers);
      if (this.#routes.peers.send(caller.nodeId, METHOD.valuesAppended, body.view)) {
        this.#aheadBytes += answers.length;
      } else this.#timer = this.#routes.after(ANSWERS_AHEAD_MS, () => this.#sendAhead());
    } catch (bug) {
      this.#reportBug(bug);
    }
  }

  #reportBug(bug: unknown): void {
    this.#routes.bugs.report(bug, { peer: this.#source.caller.nodeId, method: "appendValues" });
  }
}

/** One append of such a list. Its values are valid only while the call's handler runs. */
class TakenValues implements AppendWaiter, Values {
  readonly topic: string;
  readonly index: number;
  readonly segment: number;
  lane: Lane | undefined;
  /** What must be added to the offset that it is told. */
  baseOffset = 0;
  readonly #count: number;
  readonly #bytes: Uint8Array;
  readonly #start: number;
  readonly #end: number;
  /** `null`: it is answered. */
  #list: TakenList | null;
  readonly #place: number;

  constructor(list: TakenList, bytes: Uint8Array, reader: NameReader) {
    this.topic = reader.name();
    this.index = reader.u32();
    this.segment = reader.u32();
    this.#count = reader.u32();
    if (this.#count === 0) throw new MalformedError(`An append to ${this.topic} is empty.`);
    this.#bytes = bytes;
    this.#start = reader.at;
    for (let left = this.#count; left > 0; left--) reader.skipBytes();
    this.#end = reader.at;
    this.#list = list;
    this.#place = list.add();
  }

  prefetch(depth: number): number {
    if (depth > 0) return this.lane?.writer?.prefetchAppend(depth - 1) ?? 0;
    return this.#place + (this.lane?.number ?? 0);
  }

  addTo(sink: ValueSink): void {
    sink.addPacked(this.#bytes, this.#start, this.#end, this.#count);
  }

  resolve(firstOffset: number): void {
    this.answer(this.baseOffset + firstOffset);
  }

  reject(error: unknown): void {
    this.answer(isNotLeading(error) ? null : error as Error);
  }

  /** ⛔ Only the first answer counts. */
  answer(answer: BatchAnswer | null): void {
    this.#list?.note(this.#place, answer);
    this.#list = null;
  }
}
