/**
 * What clients do with queues, at any node: `broker.queues`. It asks the leaders of the partitions.
 *
 * @module
 */

import { Backoff, type Clock, type Random, sleep, untilAborted } from "../../../world/mod.ts";
import {
  InvalidSettingError,
  mapConcurrently,
  OutcomeUnknownError,
  partitionsMaxForMemory,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  ShareFullError,
  UnavailableError,
  UnknownQueueError,
  UnknownTopicError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import {
  isInternal,
  type Metadata,
  openSegmentOf,
  partitionName,
  type QueueInfo,
} from "../../metadata/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import type { ForwardedTakes } from "./forwarded_takes.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { MemberIsolation } from "./member_isolation.ts";
import type { QueueParts } from "./partition_queues.ts";
import {
  type DeadLetterSearch,
  listPendingDeadLetters,
  partitionOfDeadLetter,
  type PendingDeadLetters,
} from "./pending_dead_letters.ts";
import type {
  AcquiredMessages,
  LocallyAcquired,
  PendingMessage,
  RedriveOutcome,
  RedriveResult,
  TakeHere,
  Wanted,
} from "./queue_messages.ts";
import { type QueueReport, queueReport } from "./queue_reports.ts";
import { type ChangeEndpoint, QUEUE_RPC, serveQueues } from "./queue_rpc.ts";
import {
  findSeekChange,
  mustBeUnambiguous,
  mustHaveReports,
  type SeekChange,
  type SeekTarget,
} from "./queue_seek.ts";
import { GROUP_SETTINGS, QueueSettings } from "./queue_settings.ts";
import { PROMPT_START_MS } from "./queue_start.ts";
import type { Acknowledgement } from "./queue_state.ts";
import type { Span } from "./queue_types.ts";

/** Characters in the name of a queue. */
export const QUEUE_NAME_CHARS_MAX = 255;
/** A waiting worker asks all leaders again after this time, milliseconds: the partitions may have other ones. */
const RECHECK_MS = 2000;
/** How long a worker waits for a partition that can't serve it, if it gets nothing else, milliseconds. */
const PATIENCE_MS = REQUEST_TIMEOUT_MS;
/** Before it tries that partition again. */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });
/**
 * Waits of a member that must acknowledge other jobs first, milliseconds. The first is for the acknowledgements in the same
 * request. After the last it gets an empty response, since its next acknowledgements wait behind this fetch.
 */
const ISOLATION_WAITS_MS = [2, 50];
/** A take that has jobs waits this long for another node, milliseconds. Their leases are running. */
const FILL_WAIT_MS_MAX = 250;
/** Partitions that one call changes at a time. */
const PARTITION_LIMIT = { concurrency: 64 };
/** Partitions whose unfinished messages are shown together. */
const SHOWN_PARTITIONS_MAX = 4;
const EACH_BY_ITSELF = { isAllOrNothing: false };

/** The caller, whose share and quota count what the call creates and stores. Default: nobody. */
export interface Owned {
  readonly owner?: string;
}

/** The user whose rights the settings of dead letters depend on (`DeadLetterSettingChange.user`). */
interface Chosen {
  readonly chooser?: string | null;
}

/** Names a queue. */
export interface QueueName extends Owned {
  readonly queue: string;
  readonly topic: string;
}

/** The same in one partition. */
export interface QueuePartition extends QueueName {
  readonly partition: number;
}

/** What a worker asks for. A queue that doesn't exist is created, unless {@link Queues.rejectionOf} objects. */
export interface TakeRequest
  extends Omit<Wanted, "bytesMax" | "delivered" | "isBusy" | "takeId">, Owned {
  readonly queue: string;
  /** Is asked again after each wait: memory may be short by then. */
  readonly bytesMax: () => number;
  /** `partitions`: `null` for all. */
  readonly topics: readonly { topic: string; partitions: readonly number[] | null }[];
  /** How long to wait if there is nothing, milliseconds. */
  readonly waitMs: number;
  /** Each of them ends the wait. Jobs that were taken meanwhile are given back. */
  readonly signals: readonly AbortSignal[];
}

/** What a worker gets of one partition. */
export interface Taken extends AcquiredMessages {
  readonly topic: string;
}

/** A queue at a node that had nothing. */
interface EmptyPartition {
  readonly node: number;
  readonly id: number;
  readonly version: number;
}

/** A call that waits at another node, for all workers that wait here. */
interface RemoteWait {
  readonly version: number;
  readonly waiting: Set<() => void>;
}

/** What {@link Queues} needs. */
export interface QueuesParts extends Pick<QueueParts, "dates" | "logger"> {
  readonly clock: Clock;
  readonly random: Random;
  readonly metadata: Metadata;
  readonly routes: Routes;
  readonly led: LeaderQueues;
  readonly forwarded: ForwardedTakes;
  readonly isolation: MemberIsolation;
  readonly isLive: (node: number) => boolean;
}

/** One per node. */
export class Queues {
  readonly #parts: QueuesParts;
  readonly #rpc: ReturnType<typeof serveQueues>;
  /** By node and queue. */
  readonly #remoteWaits: Map<string, RemoteWait> = new Map();
  /** Number of partitions of each queue that this node is creating, by topic and name. */
  readonly #proposed: Map<string, number> = new Map();
  /** Counts takes, so that each begins at another node. */
  #turn = 0;

  constructor(parts: QueuesParts) {
    this.#parts = parts;
    this.#rpc = serveQueues(parts);
  }

  /** Who the caller is, if it may work on the queues of this name. Nobody, where no rights are checked. */
  workerOf(_queue: string): string {
    return "";
  }

  /** A holder that no other take has, in any queue: 16 characters. */
  newLeaseHolder(): string {
    const part = () => this.#parts.random.nextU32().toString(16).padStart(8, "0");
    return part() + part();
  }

  /**
   * Takes messages for a time.
   *
   * @throws {UnavailableError} if there are none, and some partition can't be asked.
   * @throws {UnknownQueueError} See {@link rejectionOf}.
   */
  async take(request: TakeRequest): Promise<Taken[]> {
    const { clock, random } = this.#parts;
    const startMs = clock.nowMs();
    for (let failingMs = Infinity, failures = 0; !request.signals.some(isAborted);) {
      const round =
        await (request.isPortable ? this.#takeOnce(request) : this.#takeShared(request));
      if (round === null) break;
      const { empty, isCut, problem, taken } = round;
      if (taken.length > 0 && !request.signals.some(isAborted)) return taken;
      if (taken.length > 0) return await this.giveBack(request, taken).then(() => []);
      const nowMs = clock.nowMs();
      const leftMs = startMs + request.waitMs - nowMs;
      failingMs = problem === null ? Infinity : Math.min(failingMs, nowMs);
      failures = problem === null ? 0 : failures + 1;
      const retryMs = problem === null ? 1 : BACKOFF.delayMs(failures, random);
      // A share group's member gets its answer in time. It asks again by itself.
      const patienceMs = request.isPortable ? PATIENCE_MS : 0;
      if (leftMs <= 0 && nowMs - failingMs >= patienceMs) throw new UnavailableError(problem!);
      if (leftMs <= 0 && problem === null && (!isCut || nowMs - startMs > patienceMs)) break;
      if (isCut) await sleep(clock, retryMs);
      else {
        const waitMs = problem === null ? Math.min(leftMs, RECHECK_MS) : retryMs;
        await this.#awaitWork(empty, { ...request, waitMs });
      }
    }
    return [];
  }

  /**
   * Returns the jobs of a {@link take} whose response will not be sent. ⛔ Q19: they keep their attempts.
   * Never rejects: a job that is not returned now comes back when its lease ends.
   */
  async giveBack(
    { holder, owner = "", queue }: Pick<TakeRequest, "holder" | "owner" | "queue">,
    taken: readonly Taken[],
  ): Promise<void> {
    await Promise.allSettled(
      taken.map(({ partition, spans, topic }) =>
        this.acknowledge(
          { owner, queue, topic, partition },
          returnsOf(spans, holder),
          EACH_BY_ITSELF,
        )
      ),
    );
  }

  /** {@link #takeOnce} for a share group's member. `null`: it must acknowledge other jobs first. */
  async #takeShared(request: TakeRequest) {
    const { clock, isolation } = this.#parts, { holder, queue, session } = request;
    const leaseMs = request.leaseMs ?? this.#leaseMsOf(queue);
    for (const waitMs of ISOLATION_WAITS_MS) {
      const round = await isolation.take({
        queue,
        holder,
        session,
        leaseMs,
        take: (options) => this.#takeOnce(request, options),
        giveBack: (taken) => this.giveBack(request, taken),
      });
      if (round !== null) return round;
      await sleep(clock, waitMs);
    }
    return null;
  }

  #leaseMsOf(queue: string): number {
    return this.settings({ queue, topic: "" }, { isShareGroup: true }).leaseMs;
  }

  /** Asks one leader after the other, until the worker has enough. */
  async #takeOnce(request: TakeRequest, { isBusy = false } = {}) {
    const { holder, isPortable, leaseMs, onBorrowed, owner = "", queue, session, worker } = request;
    const asked: { node: number; info: QueueInfo; partitions: readonly number[] | null }[] = [];
    for (const { partitions, topic } of request.topics) {
      const info = this.#find({ queue, topic }) ??
        await this.#create({ queue, topic }, {
          isShareGroup: !isPortable,
          isExplicit: false,
          owner,
        });
      for (const node of this.#leadersOf(topic, partitions)) asked.push({ node, info, partitions });
    }
    const round = {
      taken: [] as Taken[],
      empty: [] as EmptyPartition[],
      isCut: false,
      isDeferred: false,
    };
    let problem: string | null = null;
    const bytesMax = Math.min(request.bytesMax(), READ_BYTES_MAX);
    const delivery = { count: request.count, delivered: 0, bytesMax };
    const turn = this.#turn++;
    for (let i = 0; i < asked.length && hasCapacity(delivery); i++) {
      const { info: { id, topic }, node, partitions } = asked[(turn + i) % asked.length]!;
      const wanted = {
        id,
        payer: owner,
        partitions,
        holder,
        isBusy,
        isPortable,
        session,
        worker,
        leaseMs,
        onBorrowed,
        count: delivery.count,
        delivered: delivery.delivered,
        bytesMax: delivery.bytesMax,
      };
      try {
        const answer = await this.#takeAt(node, wanted);
        if (answer === null) break;
        for (const some of answer.taken) {
          round.taken.push(Object.assign(some, { topic }));
          addTo(delivery, some);
        }
        round.empty.push({ node, id, version: answer.version });
        round.isCut ||= answer.isCut;
        round.isDeferred = answer.isDeferred;
        problem ??= answer.problem;
        if (round.isDeferred) break;
      } catch (error) {
        problem ??= wireMessage(error);
      }
    }
    return { ...round, problem };
  }

  /** `null`: the node is too slow for a delivery that has jobs already. */
  #takeAt(node: number, wanted: TakeHere): Promise<LocallyAcquired | null> {
    const { forwarded, isLive, led, routes } = this.#parts;
    if (node === routes.nodeId) return led.take(wanted);
    const waitMs = wanted.delivered > 0 ? FILL_WAIT_MS_MAX : null;
    if (isLive(node)) return forwarded.take(node, { wanted, waitMs });
    throw new UnavailableError(`node ${node}, which leads partitions of it, doesn't answer`);
  }

  #leadersOf(topic: string, indexes: readonly number[] | null): number[] {
    const { nodes, topics } = this.#parts.metadata.state;
    const known = topics.get(topic);
    if (indexes === null) return [...nodes.keys()].filter((node) => known?.leads.of(node));
    const partitions = indexes.flatMap((index) => known?.partitions[index] ?? []);
    return [...new Set(partitions.map((partition) => openSegmentOf(partition).leader))];
  }

  async #awaitWork(
    places: readonly EmptyPartition[],
    { signals, waitMs }: Pick<TakeRequest, "signals" | "waitMs">,
  ): Promise<void> {
    if (signals.some(isAborted)) return;
    const { clock, led, routes } = this.#parts;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const cancels = places.map((place) =>
      place.node === routes.nodeId ? led.onWork(place, wake) : this.#onRemoteWork(place, wake)
    );
    await withLimit(clock, waitMs, untilAborted(signals, promise));
    wake(); // removes the listeners of the signals
    for (const cancel of cancels) cancel();
  }

  #onRemoteWork({ id, node, version }: EmptyPartition, wake: () => void): () => void {
    const key = `${node} ${id}`;
    const known = this.#remoteWaits.get(key);
    const wait = known?.version === version ? known : { version, waiting: new Set<() => void>() };
    wait.waiting.add(wake);
    if (wait !== known) {
      const { clock, routes } = this.#parts;
      this.#remoteWaits.set(key, wait);
      QUEUE_RPC.awaitWork.call(routes.peers, node, { id, version, waitMs: RECHECK_MS })
        .catch(() => sleep(clock, BACKOFF.maxMs)).then(() => {
          if (this.#remoteWaits.get(key) === wait) this.#remoteWaits.delete(key);
          for (const each of wait.waiting) each();
        });
    }
    return () => wait.waiting.delete(wake);
  }

  /** Does what workers say. Resolves when that is committed, with whether each acknowledgement counts. */
  acknowledge(
    place: QueuePartition,
    said: readonly Acknowledgement[],
    options: { isAllOrNothing: boolean },
  ): Promise<boolean[]> {
    const leaseMs = () => this.#leaseMsOf(place.queue);
    this.#parts.isolation.onAcknowledged(place, { said, leaseMs });
    return this.#change(place, this.#rpc.acknowledge, [said, options]);
  }

  /** Ends all leases of a share session. Each counts as an attempt, unless `isOrderly`: the member has closed it. */
  releaseAll(place: QueuePartition, session: string, { isOrderly = false } = {}): Promise<void> {
    return this.#change(place, this.#rpc.releaseAll, [session, { isOrderly }]);
  }

  /** Lets the queue go on at an offset, as if nothing from there on was ever taken. Returns the offset that it has got. */
  reset(place: QueuePartition, offset: number): Promise<number> {
    return this.#change(place, this.#rpc.reset, [offset]);
  }

  /** Lets the messages of dead letters wait again, in this queue only. `mayAppend`: the caller may write to the topic. */
  async redriveMessages(name: QueueName, { mayAppend = true } = {}): Promise<RedriveResult> {
    const reports = mustHaveReports(await this.#reportOf(name), null);
    const results = await mapConcurrently(
      reports.filter(({ deadLetters }) => deadLetters > 0),
      ({ partition }) =>
        this.#change({ ...name, partition }, this.#rpc.redriveMessages, [{ mayAppend }]),
      PARTITION_LIMIT,
    );
    const sum = (key: keyof RedriveResult) => results.reduce((total, some) => total + some[key], 0);
    return { sent: sum("sent"), deleted: sum("deleted"), left: sum("left") };
  }

  /** The same for the letter at this offset of the queue's dead-letter topic. */
  async redriveSingle(
    name: QueueName,
    { deadLetterOffset, mayAppend = true }: { deadLetterOffset: number; mayAppend?: boolean },
  ): Promise<RedriveOutcome> {
    const search = await this.#deadLetterSearchOf(name), { topic } = search;
    const partition = await partitionOfDeadLetter(this.#parts.routes, {
      ...search,
      offset: deadLetterOffset,
    });
    if (partition === null) return "unknown";
    return await this.#change({ ...name, partition }, this.#rpc.redriveSingle, [{
      mayAppend,
      topic,
      deadLetterOffset,
    }]);
  }

  /** A page of the dead letters that were not sent back, from this offset of the dead-letter topic on. */
  async deadLetters(name: QueueName, { from }: { from: number }): Promise<PendingDeadLetters> {
    const search = await this.#deadLetterSearchOf(name), report = await this.#reportOf(name);
    mustHaveReports(report, null);
    return await listPendingDeadLetters(this.#parts.routes, { ...search, report, from });
  }

  async #deadLetterSearchOf(name: QueueName): Promise<DeadLetterSearch> {
    const queue = await this.#mustFind(name);
    const topic = this.#parts.led.settingsOf(queue).valueOf(GROUP_SETTINGS.deadLetterTopic);
    return { queue, topic, payer: name.owner ?? "" };
  }

  /** Drops all waiting and delayed jobs, and returns how many there were when it began. Workers keep their jobs. */
  async purge(name: QueueName): Promise<number> {
    const reports = mustHaveReports(await this.#reportOf(name), null)
      .filter(({ end, start }) => start < end);
    await this.#changeAll(
      reports,
      ({ partition }) => this.#change({ ...name, partition }, this.#rpc.purge, []),
    );
    return reports.reduce((sum, { delayed, waiting }) => sum + waiting + delayed, 0);
  }

  /**
   * Moves the queue in one partition, or in all for `null`. Earlier jobs are finished, later messages are new jobs, and
   * all leases end.
   *
   * @throws {OffsetOutOfRangeError | UnavailableError} if nothing has changed.
   * @throws {OutcomeUnknownError} if some partitions may have moved.
   */
  async seek(
    name: QueueName,
    { isDryRun, partition, to }: { to: SeekTarget; partition: number | null; isDryRun: boolean },
  ): Promise<SeekChange[]> {
    const reports = mustHaveReports(await this.#reportOf(name), partition);
    mustBeUnambiguous(to, reports.length);
    const changes = await mapConcurrently(
      reports,
      (report) => findSeekChange(this.#parts.routes, { topic: name.topic, report, to }),
      PARTITION_LIMIT,
    );
    if (isDryRun) return changes;
    return await this.#changeAll(changes, async (change) => (
      { ...change, to: await this.reset({ ...name, partition: change.partition }, change.to) }
    ));
  }

  /** ⛔ Other errors say that nothing was done, which is untrue once one partition has changed. */
  async #changeAll<T, R>(
    partitions: readonly T[],
    change: (partition: T) => Promise<R>,
  ): Promise<R[]> {
    let done = 0;
    try {
      return await mapConcurrently(partitions, async (partition) => {
        const result = await change(partition);
        done++;
        return result;
      }, PARTITION_LIMIT);
    } catch (error) {
      if (done === 0) throw error;
      throw new OutcomeUnknownError(
        `only ${done} of ${partitions.length} partitions have confirmed the change ` +
          `(${wireMessage(error)}): repeat the request`,
      );
    }
  }

  async #reportOf(name: QueueName): Promise<QueueReport> {
    return (await this.#reportsOf([await this.#mustFind(name)]))[0]!;
  }

  /** The first messages that wait, are delayed, and are taken: of one partition, or of the first few that have any. */
  async unfinished(name: QueueName, partition: number | null): Promise<PendingMessage[]> {
    const [report] = await this.#reportsOf([await this.#mustFind(name)]);
    const asked = report!.partitions
      .filter((each) => each.partition === (partition ?? each.partition))
      .filter(({ delayed, taken, waiting }) => waiting + delayed + taken > 0)
      .slice(0, SHOWN_PARTITIONS_MAX)
      .map(({ partition }) => this.#change({ ...name, partition }, this.#rpc.unfinished, []));
    return (await Promise.all(asked)).flat();
  }

  /** Lets one of these be due at once, or die, whoever has it. Returns false if it isn't one of these any more. */
  decide(place: QueuePartition, offset: number, action: "release" | "reject"): Promise<boolean> {
    return this.#change(place, this.#rpc.decide, [offset, action]);
  }

  async #change<Args, Result>(
    place: QueuePartition,
    { handler, method }: ChangeEndpoint<Args, Result>,
    args: NoInfer<Args>,
  ): Promise<Result> {
    const { routes } = this.#parts;
    const { id } = this.#find(place) ?? await this.#mustFind(place);
    const partition = partitionName(place.topic, place.partition);
    const change = { id, partition, payer: place.owner ?? "", args };
    const { result } = await routes.callLeader(
      change.partition,
      ({ leader }, timeoutMs) =>
        leader === routes.nodeId
          ? Promise.resolve(handler(change))
          : method.call(routes.peers, leader, change, { timeoutMs }),
    );
    return result;
  }

  /** Creates the queue unless it exists, also after a deletion. `isShareGroup`: with Kafka's defaults. */
  async create(
    name: QueueName,
    { isShareGroup, owner = "" }: { isShareGroup: boolean } & Owned,
  ): Promise<void> {
    await this.#parts.routes.refresh("the queue may have been deleted");
    const info = this.#find(name) ??
      await this.#create(name, { isShareGroup, isExplicit: true, owner });
    if (isShareGroup || info.fromMs !== null) return;
    // ⛔ The caller relies on it that all later messages are jobs. A leader that hears late must go by their timestamps.
    const [report] = await this.#reportsOf([info]);
    if (report!.unavailable === 0) return;
    throw new UnavailableError(
      `${
        report!.unavailable
      } partitions of ${name.topic} don't answer: the queue may not have begun there`,
    );
  }

  async #create(
    { queue: name, topic }: QueueName,
    { isExplicit, isShareGroup, owner }: {
      isExplicit: boolean;
      isShareGroup: boolean;
      owner: string;
    },
  ): Promise<QueueInfo> {
    const { clock, dates, logger, routes } = this.#parts;
    const mustBeAllowed = () => {
      const refusal = isExplicit
        ? null
        : this.rejectionOf({ queue: name, topic }, { isShareGroup });
      if (refusal !== null) throw new UnknownQueueError(refusal);
    };
    mustBeName(name);
    if (isInternal(topic)) throw new UnknownTopicError(topic);
    // ⛔ The settings say where it begins, and may just have been changed through another node.
    await routes.refresh(`queue ${name} is not known here`);
    const { topicEpoch, topic: { partitions } } = await routes.mustFindPartition(topic);
    const createdMs = Math.max(0, Math.floor(dates().earliestMs));
    const promptUntilMs = clock.nowMs() + PROMPT_START_MS;
    const fromMs = this.settings({ queue: name, topic }, { isShareGroup }).fromMs(createdMs);
    if (this.#find({ queue: name, topic }) === undefined) {
      mustBeAllowed();
      const onProposed = this.#reserveCapacity({
        name,
        owner,
        topic,
        partitions: partitions.length,
      });
      await this.#parts.metadata.propose({
        kind: "createQueue",
        name,
        topic,
        topicEpoch,
        owner,
        isShareGroup,
        fromMs,
        createdMs,
        isExplicit,
      }).finally(onProposed);
      mustBeAllowed(); // it may have been created and deleted meanwhile
      if (!isExplicit) logger.log("info", "a worker created a queue", { topic, queue: name });
    }
    const info = this.#find({ queue: name, topic });
    if (info === undefined) throw new UnknownTopicError(topic);
    // Each leader notes where its partitions end now.
    if (info.fromMs === null && (await this.#reportsOf([info]))[0]!.unavailable > 0) {
      await sleep(clock, Math.max(0, promptUntilMs - clock.nowMs()));
    }
    return info;
  }

  /** Returns the function to call when the queue's proposal has ended. @throws {ShareFullError} */
  #reserveCapacity(
    queue: { name: string; owner: string; topic: string; partitions: number },
  ): () => void {
    const { metadata: { state: { queues } }, routes: { memory } } = this.#parts;
    // Many workers may create the same queue at once.
    const key = JSON.stringify([queue.topic, queue.name]);
    if (this.#proposed.has(key)) return () => {};
    const proposed = this.#proposed.values().reduce((sum, partitions) => sum + partitions, 0);
    const affordable = partitionsMaxForMemory(memory.totalBytes);
    const problem = queues.problemWith(queue) ??
      queues.problemWithMemory(queue, { affordable, proposed });
    if (problem !== null) throw new ShareFullError(problem);
    this.#proposed.set(key, queue.partitions);
    return () => this.#proposed.delete(key);
  }

  /** Says why a take doesn't create this queue, as far as this node knows; `null`: it does, or the queue exists. */
  rejectionOf(
    { queue, topic }: QueueName,
    { isShareGroup }: { isShareGroup: boolean },
  ): string | null {
    const { queues, topics } = this.#parts.metadata.state, known = topics.get(topic);
    return known === undefined ? null : queues.rejectionOf(known, { name: queue, isShareGroup });
  }

  /** What holds for the queue as far as this node knows. `isShareGroup`: whose defaults, if there is no such queue. */
  settings(name: QueueName, { isShareGroup }: { isShareGroup: boolean }): QueueSettings {
    const { led, metadata, random } = this.#parts;
    const info = this.#find(name);
    if (info !== undefined) return led.settingsOf(info);
    const given = metadata.state.queues.settings.get(name.queue)?.settings ?? {};
    return new QueueSettings({ name: name.queue, topic: name.topic, isShareGroup }, {
      given,
      random,
    });
  }

  /** The settings that were given to the queues of this name. */
  async explicitSettings(name: string): Promise<Readonly<Record<string, string>>> {
    await this.#parts.routes.refresh("the settings may have changed");
    return this.#parts.metadata.state.queues.settings.get(name)?.settings ?? {};
  }

  /** The names that were given settings. */
  async configured(): Promise<string[]> {
    await this.#parts.routes.refresh("the settings may have changed");
    const all = [...this.#parts.metadata.state.queues.settings.values()];
    return all.filter(({ settings }) => Object.keys(settings).length > 0).map(({ name }) => name);
  }

  /** Changes the settings of all queues of this name. `changes`: from `parseSettings()`. */
  async configure(
    name: string,
    changes: Readonly<Record<string, string | null>>,
    { owner = "", chooser = owner || null }: Owned & Chosen = {},
  ): Promise<void> {
    mustBeName(name);
    const before = await this.explicitSettings(name);
    // A user takes over another user's choice by setting the same value.
    const confirmed = (this.#parts.metadata.state.queues.settings.get(name)?.choices ?? [])
      .filter(({ setting, user }) => user !== chooser && Object.hasOwn(changes, setting))
      .map(({ setting }) => setting);
    const all = Object.entries({ ...before, ...changes });
    const isSame = all.every(([key, value]) => value === (before[key] ?? null));
    if (isSame && confirmed.length === 0) return;
    const settings = Object.fromEntries(all.filter(([, value]) => value !== null)) as typeof before;
    await this.#parts.metadata.propose({
      kind: "configureQueue",
      name,
      owner,
      before,
      settings,
      chooser,
      confirmed,
    });
  }

  /**
   * Deletes the queue. The topic keeps its messages. Only {@link create} creates the queue again.
   *
   * @param options `withSettings`: these go with the last queue of the name. `mayRejoin`: the share group has no
   * members, and a new one may create the queue.
   */
  async delete(
    name: QueueName,
    { chooser = null, mayRejoin = false, withSettings }: Chosen & {
      withSettings: boolean;
      mayRejoin?: boolean;
    },
  ): Promise<void> {
    const before = await this.explicitSettings(name.queue);
    const info = this.#find(name);
    if (info !== undefined) {
      await this.#parts.metadata.propose({ kind: "deleteQueue", id: info.id, mayRejoin });
    }
    const { byId } = this.#parts.metadata.state.queues;
    const isUnused = withSettings && !byId.values().some((other) => other.name === name.queue);
    if (isUnused && Object.keys(before).length > 0) {
      const command = { name: name.queue, owner: "", before, settings: {}, chooser, confirmed: [] };
      await this.#parts.metadata.propose({ kind: "configureQueue", ...command });
    } else if (info === undefined) throw unknownQueue(name);
  }

  /** All queues, or those with this name or topic, by topic and name. */
  async list(wanted: Partial<QueueName> = {}): Promise<QueueInfo[]> {
    const { metadata, routes } = this.#parts;
    await routes.refresh("the queues may have changed");
    return [...metadata.state.queues.byId.values()]
      .filter(({ name, topic }) =>
        (wanted.queue ?? name) === name && (wanted.topic ?? topic) === topic
      )
      .sort((a, b) => a.topic === b.topic ? compare(a.name, b.name) : compare(a.topic, b.topic));
  }

  /** Asks the leaders how these queues are. Those that don't exist are left out. */
  reports(names: readonly QueueName[]): Promise<QueueReport[]> {
    return this.#reportsOf(names.flatMap((name) => this.#find(name) ?? []));
  }

  async #reportsOf(queues: readonly QueueInfo[]): Promise<QueueReport[]> {
    const { isLive, led, metadata, routes } = this.#parts;
    const ids = queues.map(({ id }) => id);
    const nodes = new Set(queues.flatMap(({ topic }) => this.#leadersOf(topic, null)));
    const answers = await Promise.all([...nodes].map((node) => {
      if (node === routes.nodeId) return led.report(ids);
      return isLive(node) ? QUEUE_RPC.report.call(routes.peers, node, ids).catch(() => []) : [];
    }));
    const byId = Map.groupBy(answers.flat(), ({ id }) => id);
    return queues.map((info) => {
      const count = metadata.state.topics.get(info.topic)?.partitions.length ?? 0;
      return queueReport(info, { reports: byId.get(info.id) ?? [], count });
    });
  }

  #find({ queue, topic }: QueueName): QueueInfo | undefined {
    return this.#parts.metadata.state.queues.of(topic).get(queue);
  }

  async #mustFind(name: QueueName): Promise<QueueInfo> {
    await this.#parts.routes.refresh(`queue ${name.queue} is not known here`);
    const info = this.#find(name);
    if (info === undefined) throw unknownQueue(name);
    return info;
  }
}

/** The error for a queue that doesn't exist. */
export function unknownQueue({ queue, topic }: QueueName): UnknownQueueError {
  return new UnknownQueueError(`${topic} has no queue ${queue}: walrus cli queues lists them`);
}

function returnsOf(spans: readonly Span[], holder: string): Acknowledgement[] {
  return spans.map(({ end, first }) => ({ first, end, holder, action: "return" }));
}

function isAborted({ aborted }: AbortSignal): boolean {
  return aborted;
}

function mustBeName(name: string): void {
  if (name.length > 0 && name.length <= QUEUE_NAME_CHARS_MAX) return;
  throw new InvalidSettingError(`a queue's name has 1 to ${QUEUE_NAME_CHARS_MAX} characters`);
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
