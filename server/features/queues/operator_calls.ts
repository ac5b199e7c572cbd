/**
 * Resets, purges and inspects queues for operators, and redrives or discards their dead letters.
 *
 * @module
 */

import {
  type PartitionOffsets,
  sameIdentity,
  TopicRecreatedError,
  UnknownQueueError,
} from "../../common/mod.ts";
import { partitionName, type QueueInfo, requireFormat } from "../../metadata/mod.ts";
import {
  type DeadLetterQuery,
  type DeadLetterSearch,
  deadLettersOf,
  listPendingDeadLetters,
  partitionOfDeadLetter,
  type PendingDeadLetters,
} from "./pending_dead_letters.ts";
import type {
  JobDecision,
  JobStatuses,
  RedriveOptions,
  RedriveOutcome,
  RedriveResult,
} from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";
import { purgeQueue, type SeekOptions, seekQueue, sumOver } from "./queue_resets.ts";
import { requireReports, type SeekChange } from "./queue_seek.ts";
import { GROUP_SETTINGS } from "./queue_settings.ts";
import { redriveQueue } from "./queue_redrive.ts";
import { initialStatuses, withDeadLetters, withoutForeignCopies } from "./job_lookups.ts";
import { jobVersionOf } from "./job_states.ts";
import type { JobRequest } from "./queue_types.ts";
import { DECISIONS_FORMAT } from "./queue_record.ts";
import type {
  JobStatesRequest,
  JobStatesResult,
  JobTarget,
  QueueName,
  QueuePartition,
  QueuesDeps,
} from "./queue_api.ts";
import type { QueueCatalog } from "./queue_catalog.ts";
import { Backoff, sleep } from "../../../world/mod.ts";

/** Maximum wait of an operation for the reports of all partitions, in milliseconds. */
const ROTATION_WAIT_MS = 1000;
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });

/** The operators' part of the queue API. */
export class OperatorCalls {
  readonly #deps: QueuesDeps;
  readonly #catalog: QueueCatalog;

  constructor(deps: QueuesDeps, catalog: QueueCatalog) {
    this.#deps = deps;
    this.#catalog = catalog;
  }

  reset(target: QueuePartition, offset: number): Promise<number> {
    return this.#catalog.change(target, this.#catalog.rpc.reset, [offset]);
  }

  async redriveMessages(
    name: QueueName,
    options: RedriveOptions = {},
  ): Promise<RedriveResult & { before?: number }> {
    const { discardsDeleted = false, mayAppend = true } = options;
    const search = await this.#deadLetterSearchOf(name);
    return await redriveQueue({
      routes: this.#deps.routes,
      search,
      reports: async () => requireReports(await this.#fullReportOf(search.queue), null),
      redrive: (partition, bounds) =>
        this.#catalog.change({ ...name, partition }, this.#catalog.rpc.redriveMessages, [{
          ...bounds,
          discardsDeleted,
          mayAppend,
        }]),
    }, options);
  }

  async acceptLoss(name: QueueName): Promise<number> {
    requireFormat(this.#deps.metadata.state, {
      name: "accepting a loss",
      format: DECISIONS_FORMAT,
    });
    return await sumOver(
      requireReports(await this.#reportOf(name), null).filter((each) => each.unacceptedLost),
      ({ partition }) =>
        this.#catalog.change({ ...name, partition }, this.#catalog.rpc.acceptLoss, []),
    );
  }

  async discard(name: QueueName, offset: number | { before: number } | null): Promise<number> {
    if (typeof offset !== "number") {
      const { topic } = await this.#deadLetterSearchOf(name);
      const reports = requireReports(await this.#reportOf(name), null)
        .filter(({ deadLetters }) => deadLetters > 0);
      return await sumOver(reports, (report) => {
        const target = { ...name, partition: report.partition };
        return offset === null
          ? this.#catalog.change(target, this.#catalog.rpc.discard, [null])
          : this.#catalog.change(target, this.#catalog.rpc.discardBefore, [{
            topic,
            offset: offset.before,
          }]);
      });
    }
    const search = { ...await this.#deadLetterSearchOf(name), offset };
    const partition = await partitionOfDeadLetter(this.#deps.routes, search);
    if (partition === null) return 0;
    return await this.#catalog.change({ ...name, partition }, this.#catalog.rpc.discard, [{
      topic: search.topic,
      offset,
    }]);
  }

  async redriveSingle(
    name: QueueName,
    { deadLetterOffset, mayAppend = true }: { deadLetterOffset: number; mayAppend?: boolean },
  ): Promise<RedriveOutcome> {
    const search = { ...await this.#deadLetterSearchOf(name), offset: deadLetterOffset };
    const partition = await partitionOfDeadLetter(this.#deps.routes, search);
    if (partition === null) return "unknown";
    const target = { ...name, partition };
    const deadLetter = { topic: search.topic, offset: search.offset };
    return await this.#catalog.change(target, this.#catalog.rpc.redriveSingle, [deadLetter, {
      mayAppend,
    }]);
  }

  async deadLetters(name: QueueName, query: DeadLetterQuery): Promise<PendingDeadLetters> {
    const search = await this.#deadLetterSearchOf(name);
    const report = await this.#reportOf(name);
    requireReports(report, null);
    const page = await listPendingDeadLetters(this.#deps.routes, { ...search, ...query, report });
    const ranges = report.partitions.flatMap(({ deadLetterRanges }) => deadLetterRanges);
    const earlier = new Set(ranges.map(({ topic }) => topic).filter((each) => each !== page.topic));
    return { ...page, ...earlier.size > 0 && { earlierTopics: [...earlier] } };
  }

  async #deadLetterSearchOf(name: QueueName): Promise<DeadLetterSearch> {
    const queue = await this.#catalog.mustFind(name);
    const topic = this.#deps.leader.settingsOf(queue).valueOf(GROUP_SETTINGS.deadLetterTopic);
    return { queue, topic, quotaOwner: name.owner ?? "" };
  }

  async purge(name: QueueName, shown?: PartitionOffsets): Promise<number> {
    return await purgeQueue(
      await this.#reportOf(name),
      shown,
      (partition, ...args) =>
        this.#catalog.change({ ...name, partition }, this.#catalog.rpc.purge, args),
    );
  }

  async seek(name: QueueName, options: SeekOptions): Promise<SeekChange[]> {
    return await seekQueue(await this.#reportOf(name), options, {
      routes: this.#deps.routes,
      topic: name.topic,
      reset: (partition, ...args) =>
        this.#catalog.change({ ...name, partition }, this.#catalog.rpc.reset, args),
    });
  }

  async #reportOf(name: QueueName): Promise<QueueReport> {
    return await this.#fullReportOf(await this.#catalog.mustFind(name));
  }

  /** A partition doesn't report while its segment rotates, so this waits briefly for it. */
  async #fullReportOf(info: QueueInfo): Promise<QueueReport> {
    const { clock } = this.#deps;
    const deadlineMs = clock.nowMs() + ROTATION_WAIT_MS;
    for (let failures = 1;; failures++) {
      const report = (await this.#catalog.reportsOf([info]))[0]!;
      if (report.unavailable === 0 || clock.nowMs() >= deadlineMs) return report;
      await sleep(clock, BACKOFF.ceilingMs(failures));
    }
  }

  async jobStates(name: QueueName, request: JobStatesRequest): Promise<JobStatesResult> {
    const { dates, routes } = this.#deps;
    const catalog = this.#catalog;
    await routes.refresh("the queue may have been created or deleted");
    const { topic } = await routes.mustFindPartition(name.topic);
    if (request.topicId !== routes.topicIds.of(topic)) throw new TopicRecreatedError(name.topic);
    const queue = catalog.find(name);
    const rejection = queue ? null : catalog.rejectionOf(name, { isShareGroup: false });
    if (rejection !== null) throw new UnknownQueueError(rejection);
    const settings = catalog.settings(name, { isShareGroup: false });
    const lookUp = async (
      { from, messages: all, partition }: JobStatesRequest["lookups"][number],
    ): Promise<JobStatuses> => {
      const source = partitionName(name.topic, partition);
      const lookup = { from, messages: await withoutForeignCopies(routes, source, all) };
      if (queue === undefined) {
        const dateMs = Math.floor(dates().earliestMs);
        const fromMs = settings.fromMs(dateMs);
        return await initialStatuses(routes, source, { ...lookup, dateMs, fromMs });
      }
      const pinned = { ...name, partition, expected: [`${queue.id}`], isRead: true };
      const { result: statuses } = await catalog.callLeader(pinned, catalog.rpc.jobStates, [
        lookup,
      ]);
      if (!request.searchesDeadLetters) return statuses;
      const search = { queue, quotaOwner: name.owner ?? "" };
      return await withDeadLetters(routes, search, { ...statuses, partition });
    };
    const partitions = (await Promise.all(request.lookups.map(lookUp))).map((each) => ({
      jobs: each.jobs.map((job) => ({ ...job, version: jobVersionOf(queue?.id ?? 0, job) })),
      nextPending: each.nextPending,
    }));
    return { queueExists: queue !== undefined, isUncommitted: settings.isUncommitted, partitions };
  }

  async decide(target: JobTarget, offset: number, action: JobRequest): Promise<JobDecision> {
    const { metadata, routes } = this.#deps;
    const { expected, owner: quotaOwner = "", partition } = target;
    if (action === "cancel" || action === "run") {
      requireFormat(metadata.state, { name: `the action ${action}`, format: DECISIONS_FORMAT });
    }
    const queue = await this.#queueOfJob(target);
    // A queue is deleted with its topic, so its id also pins the topic that was checked.
    const pinned = { ...target, expected: [`${queue.id}`] };
    const options = { expected, wantsDecision: true };
    const response = await this.#catalog.callLeader(pinned, this.#catalog.rpc.decide, [
      offset,
      action,
      options,
    ]);
    if (response.decision === undefined) {
      return response.result ? { outcome: "done", mayHaveRun: true } : { outcome: "notPending" };
    }
    const { deadLetterRanges: ranges = [], ...decision } = response.decision;
    const jobs = { partition, offsets: [offset], ranges };
    const { attempts, isComplete } = await deadLettersOf(routes, { queue, quotaOwner }, jobs);
    if (attempts.has(offset)) return { outcome: "deadLettered" };
    return isComplete ? decision : { outcome: "notPending" };
  }

  /** Creates a missing queue as its first worker would, because a job exists before that worker. */
  async #queueOfJob(target: JobTarget): Promise<QueueInfo> {
    const { routes } = this.#deps;
    const { expected, partition, topic, topicId } = target;
    const requireTopic = async () => {
      const info = await routes.mustFindPartition(partitionName(topic, partition));
      if (topicId === undefined || topicId === routes.topicIds.of(info.topic)) return;
      throw new TopicRecreatedError(topic);
    };
    if (expected === undefined && this.#catalog.find(target) === undefined) {
      await routes.refresh("the topic may have been re-created");
      await requireTopic();
      await this.#catalog.findOrCreate(target, { isExplicit: false, isShareGroup: false });
    }
    const queue = await this.#catalog.mustFind({ ...target, ...sameIdentity(target) });
    await requireTopic();
    return queue;
  }
}
