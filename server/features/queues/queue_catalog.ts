/**
 * Creates, configures, finds and deletes queues, and reaches the leaders of their partitions.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import {
  ChangedError,
  InvalidSettingError,
  LimitExceededError,
  partitionsMaxForMemory,
  requireExpected,
  sameIdentity,
  type SettingValues,
  UnavailableError,
  UnknownQueueError,
  UnknownTopicError,
} from "../../common/mod.ts";
import {
  type Condition,
  isInternal,
  openSegmentOf,
  partitionName,
  type QueueInfo,
  queueVersionOf,
} from "../../metadata/mod.ts";
import { type QueueReport, queueReport } from "./queue_reports.ts";
import { type ChangeEndpoint, QUEUE_RPC, serveQueues } from "./queue_rpc.ts";
import { GROUP_SETTINGS, QueueSettings, requireRetained } from "./queue_settings.ts";
import { PROMPT_START_MS } from "./queue_start.ts";
import type {
  ConfigureOptions,
  CreateOptions,
  QueueName,
  QueuePartition,
  QueuesDeps,
  Versioned,
  WithAuthorizer,
} from "./queue_api.ts";

/** Maximum length of a queue name, in characters. */
export const QUEUE_NAME_CHARS_MAX = 255;

/** The part of the queue API that works on metadata. The other two parts find their queues here. */
export class QueueCatalog {
  /** The methods of a partition's leader, for {@link change}. */
  readonly rpc: ReturnType<typeof serveQueues>;
  readonly #deps: QueuesDeps;
  /** The partition count of each queue whose creation is in flight, keyed by topic and name. */
  readonly #proposed: Map<string, number> = new Map();

  constructor(deps: QueuesDeps) {
    this.#deps = deps;
    this.rpc = serveQueues(deps);
  }

  async create(name: QueueName, options: CreateOptions): Promise<void> {
    const { changes = {}, chooser = null, isShareGroup } = options;
    await this.#deps.routes.refresh("the queue may have been deleted");
    this.#requireRetainedBackoffs(name, changes);
    const existing = name.expected ? undefined : this.find(name);
    const info = existing ??
      await this.findOrCreate(name, { changes, isShareGroup, isExplicit: true }).catch((error) => {
        throw error instanceof ChangedError ? this.#creationErrorOf(name) : error;
      });
    if (Object.keys(changes).length > 0) {
      await this.configure(name.queue, changes, { ...name, chooser, expected: [`${info.id}`] });
    }
    if (isShareGroup || info.fromMs !== null) return;
    // ⛔ The queue starts at `latest`, and the caller expects it to deliver every message that is
    // produced after this call. Requesting a report makes each partition leader record its start
    // offset now. A leader that does so later can only estimate it from timestamps.
    const [report] = await this.reportsOf([info]);
    if (report!.unavailable === 0) return;
    throw new UnavailableError(
      `${report!.unavailable} partitions of ${name.topic} are unavailable: ` +
        `queue ${name.queue} may not have a start offset in them yet`,
    );
  }

  /** Explains why the condition "must not exist" has failed. */
  #creationErrorOf({ queue, topic }: QueueName): Error {
    if (this.find({ queue, topic }) !== undefined) {
      const text = `${topic} already has a queue ${queue}: choose another name`;
      return new ChangedError("the queue", text);
    }
    return new UnavailableError(
      `queue ${queue} was not created: the metadata leader runs an older release that can't check ` +
        "If-None-Match, or the queue was just deleted. Retry when all nodes run this release",
    );
  }

  /** @param options `changes` only determines the start offset here. */
  async findOrCreate(
    { expected, owner = "", queue: name, topic }: QueueName,
    { changes = {}, isExplicit, isShareGroup }: CreateOptions & { isExplicit: boolean },
  ): Promise<QueueInfo> {
    const { clock, dates, logger, metadata, random, routes } = this.#deps;
    const validateAutoCreate = () => {
      const rejection = isExplicit
        ? null
        : this.rejectionOf({ queue: name, topic }, { isShareGroup });
      if (rejection !== null) throw new UnknownQueueError(rejection);
    };
    validateQueueName(name);
    if (isInternal(topic)) throw new UnknownTopicError(topic);
    // The settings determine the start offset, and may just have been changed through another node.
    await routes.refresh(`queue ${name} not found in local metadata`);
    const { topicEpoch, topic: topicInfo } = await routes.mustFindPartition(topic);
    const createdMs = Math.max(0, Math.floor(dates().earliestMs));
    const promptUntilMs = clock.nowMs() + PROMPT_START_MS;
    const condition = conditionOn({ queue: name, topic, expected });
    metadata.requireLocally(condition);
    const overrides = withChanges(metadata.state.queues.settings.get(name)?.settings, changes);
    const settings = new QueueSettings({ name, topic, isShareGroup }, { overrides, random });
    const fromMs = settings.fromMs(createdMs);
    if (this.find({ queue: name, topic }) === undefined) {
      validateAutoCreate();
      const partitions = topicInfo.partitions.length;
      const onProposed = this.#reserveCapacity({ name, owner, topic, partitions });
      await metadata.propose(
        {
          kind: "createQueue",
          name,
          topic,
          topicEpoch,
          owner,
          isShareGroup,
          fromMs,
          createdMs,
          isExplicit,
        },
        { condition },
      ).finally(onProposed);
      validateAutoCreate(); // the queue may have been created and deleted in the meantime
      if (!isExplicit) logger.log("info", "auto-created a queue", { topic, queue: name });
    }
    const info = this.find({ queue: name, topic });
    if (info === undefined) throw new UnknownTopicError(topic);
    // The report makes each leader record its current end offsets as the queue's start offsets.
    if (info.fromMs === null && (await this.reportsOf([info]))[0]!.unavailable > 0) {
      await sleep(clock, Math.max(0, promptUntilMs - clock.nowMs()));
    }
    return info;
  }

  /**
   * Reserves capacity for a new queue. Returns a function to call when the proposal ends.
   * @throws {LimitExceededError}
   */
  #reserveCapacity(
    queue: { name: string; owner: string; topic: string; partitions: number },
  ): () => void {
    const { metadata: { state: { queues } }, routes: { memory } } = this.#deps;
    // Many workers may create the same queue concurrently.
    const key = JSON.stringify([queue.topic, queue.name]);
    if (this.#proposed.has(key)) return () => {};
    const proposed = this.#proposed.values().reduce((sum, partitions) => sum + partitions, 0);
    const affordable = partitionsMaxForMemory(memory.totalBytes);
    const problem = queues.problemWith(queue) ??
      queues.problemWithMemory(queue, { affordable, proposed });
    if (problem !== null) throw new LimitExceededError(problem);
    this.#proposed.set(key, queue.partitions);
    return () => this.#proposed.delete(key);
  }

  rejectionOf(
    { queue, topic }: QueueName,
    { isShareGroup }: { isShareGroup: boolean },
  ): string | null {
    const { queues, topics } = this.#deps.metadata.state;
    const info = topics.get(topic);
    return info === undefined ? null : queues.rejectionOf(info, { name: queue, isShareGroup });
  }

  settings(name: QueueName, { isShareGroup }: { isShareGroup: boolean }): QueueSettings {
    const { leader, metadata, random } = this.#deps;
    const info = this.find(name);
    if (info !== undefined) return leader.settingsOf(info);
    const overrides = metadata.state.queues.settings.get(name.queue)?.settings ?? {};
    return new QueueSettings(
      { name: name.queue, topic: name.topic, isShareGroup },
      { overrides, random },
    );
  }

  async explicitSettings(name: string): Promise<Readonly<Record<string, string>>> {
    await this.#deps.routes.refresh("the settings may have changed");
    return this.#deps.metadata.state.queues.settings.get(name)?.settings ?? {};
  }

  async configured(): Promise<string[]> {
    await this.#deps.routes.refresh("the settings may have changed");
    const all = [...this.#deps.metadata.state.queues.settings.values()];
    return all.filter(({ settings }) => Object.keys(settings).length > 0).map(({ name }) => name);
  }

  async configure(
    name: string,
    changes: Readonly<Record<string, string | null>>,
    { expected, owner = "", chooser = owner || null, topic = "" }: ConfigureOptions = {},
  ): Promise<void> {
    validateQueueName(name);
    const before = await this.explicitSettings(name);
    const condition = conditionOn({ queue: name, topic, expected });
    this.#deps.metadata.requireLocally(condition);
    this.#requireRetainedBackoffs({ queue: name, topic }, changes);
    // Setting the same value again makes this user the one whose ACLs authorize it.
    const confirmed = (this.#deps.metadata.state.queues.settings.get(name)?.choices ?? [])
      .filter(({ setting, user }) => user !== chooser && Object.hasOwn(changes, setting))
      .map(({ setting }) => setting);
    const isSame = Object.entries(changes).every(([key, value]) => value === (before[key] ?? null));
    if (isSame && confirmed.length === 0) return;
    const settings = withChanges(before, changes);
    await this.#deps.metadata.propose(
      { kind: "configureQueue", name, owner, before, settings, chooser, confirmed },
      { condition },
    );
  }

  #requireRetainedBackoffs(
    name: QueueName,
    changes: Readonly<Record<string, string | null>>,
  ): void {
    const { queues, topics } = this.#deps.metadata.state;
    const namesakes = queues.byId.values().filter((each) => each.name === name.queue);
    const sources = [name, ...namesakes].flatMap(({ topic }) => topics.get(topic) ?? []);
    for (const { name } of [GROUP_SETTINGS.backoffMs, GROUP_SETTINGS.backoffMsMax]) {
      for (const topic of sources) requireRetained(topic, { name, ms: Number(changes[name] ?? 0) });
    }
  }

  async delete(
    name: QueueName,
    { chooser = null, mayRejoin = false, withSettings }: WithAuthorizer & {
      withSettings: boolean;
      mayRejoin?: boolean;
    },
  ): Promise<void> {
    const before = await this.explicitSettings(name.queue);
    const info = this.find(name);
    const condition = conditionOn(name);
    this.#deps.metadata.requireLocally(condition);
    if (info !== undefined) {
      await this.#deps.metadata.propose(
        { kind: "deleteQueue", id: info.id, mayRejoin },
        { condition },
      );
    }
    const { byId } = this.#deps.metadata.state.queues;
    const isUnused = withSettings && !byId.values().some((other) => other.name === name.queue);
    if (isUnused && Object.keys(before).length > 0) {
      const command = { name: name.queue, owner: "", before, settings: {}, chooser, confirmed: [] };
      await this.#deps.metadata.propose({ kind: "configureQueue", ...command });
    } else if (info === undefined) throw unknownQueue(name);
  }

  async list(wanted: Partial<QueueName> = {}): Promise<QueueInfo[]> {
    const { metadata, routes } = this.#deps;
    await routes.refresh("the queues may have changed");
    const { queues } = metadata.state;
    return (wanted.topic === undefined ? queues.byId : queues.of(wanted.topic)).values()
      .filter(({ name }) => (wanted.queue ?? name) === name).toArray()
      .sort((a, b) => a.topic === b.topic ? compare(a.name, b.name) : compare(a.topic, b.topic));
  }

  reports(names: readonly QueueName[]): Promise<Versioned<QueueReport>[]> {
    return this.reportsOf(names.flatMap((name) => this.find(name) ?? []));
  }

  async reportsOf(queues: readonly QueueInfo[]): Promise<Versioned<QueueReport>[]> {
    const { isLive, leader, metadata, routes } = this.#deps;
    const ids = queues.map(({ id }) => id);
    const versions = queues.map((info) => queueVersionOf(metadata.state, info));
    const nodes = new Set(queues.flatMap(({ topic }) => this.leadersOf(topic, null)));
    const responses = await Promise.all([...nodes].map((node) => {
      if (node === routes.nodeId) return leader.report(ids);
      return isLive(node) ? QUEUE_RPC.report.call(routes.peers, node, ids).catch(() => []) : [];
    }));
    const byId = Map.groupBy(responses.flat(), ({ id }) => id);
    return queues.map((info, index) => {
      const count = metadata.state.topics.get(info.topic)?.partitions.length ?? 0;
      const report = queueReport(info, { reports: byId.get(info.id) ?? [], count });
      return { ...report, version: versions[index]! };
    });
  }

  leadersOf(topic: string, indexes: readonly number[] | null): number[] {
    const { nodes, topics } = this.#deps.metadata.state;
    const info = topics.get(topic);
    if (indexes === null) return [...nodes.keys()].filter((node) => info?.leads.of(node));
    const partitions = indexes.flatMap((index) => info?.partitions[index] ?? []);
    return [...new Set(partitions.map((partition) => openSegmentOf(partition).leader))];
  }

  /** Like {@link callLeader}, but returns only the response's `result`. */
  change<Args, Result>(
    target: QueuePartition,
    endpoint: ChangeEndpoint<Args, { result: Result }>,
    args: NoInfer<Args>,
  ): Promise<Result> {
    return this.callLeader(target, endpoint, args).then(({ result }) => result);
  }

  /** With `isRead`, the call is repeated if its response is lost. */
  async callLeader<Args, Response extends object>(
    { isRead = false, ...target }: QueuePartition & { isRead?: boolean },
    { handler, method }: ChangeEndpoint<Args, Response>,
    args: NoInfer<Args>,
  ): Promise<Response> {
    const { routes } = this.#deps;
    const { id } = this.find(target) ?? await this.mustFind(target);
    // The leader changes only the queue with this id.
    if (target.expected) requireExpected(sameIdentity(target), "the queue", () => `${id}`);
    const partition = partitionName(target.topic, target.partition);
    const change = { id, partition, quotaOwner: target.owner ?? "", args };
    return await routes.callLeader(
      change.partition,
      ({ leader }, timeoutMs) =>
        leader === routes.nodeId
          ? Promise.resolve(handler(change))
          : method.call(routes.peers, leader, change, { timeoutMs }),
      { isRead },
    );
  }

  find({ queue, topic }: QueueName): QueueInfo | undefined {
    return this.#deps.metadata.state.queues.of(topic).get(queue);
  }

  async mustFind(name: QueueName): Promise<QueueInfo> {
    await this.#deps.routes.refresh(`queue ${name.queue} not found in local metadata`);
    this.#deps.metadata.requireLocally(conditionOn(name));
    const info = this.find(name);
    if (info === undefined) throw unknownQueue(name);
    return info;
  }
}

/** Returns the error for a queue that doesn't exist. */
export function unknownQueue({ queue, topic }: QueueName): UnknownQueueError {
  return new UnknownQueueError(
    `queue ${queue} not found in topic ${topic}: list queues with walrus cli queues list`,
  );
}

function conditionOn({ expected, queue, topic }: QueueName): Condition {
  return { object: { kind: "queue", name: queue, topic }, expected };
}

function withChanges(
  settings: SettingValues | undefined,
  changes: Readonly<Record<string, string | null>>,
): SettingValues {
  const all = Object.entries({ ...settings, ...changes });
  return Object.fromEntries(all.filter(([, value]) => value !== null)) as SettingValues;
}

function validateQueueName(name: string): void {
  if (name.length > 0 && name.length <= QUEUE_NAME_CHARS_MAX) return;
  throw new InvalidSettingError(
    `invalid queue name length ${name.length}: expected 1 to ${QUEUE_NAME_CHARS_MAX} characters`,
  );
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
