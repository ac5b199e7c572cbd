/**
 * Planted bugs (`planted/bugs.ts`) for queues. Their names match those in `spec/Queue.tla`.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const STATE = "server/features/queues/queue_state.ts";
const QUEUE = "server/features/queues/leader_queue.ts";
const PARTITION = "server/features/queues/partition_queues.ts";
const LISTS = "server/features/queues/delay_lists.ts";
const ISOLATION = "server/features/queues/member_isolation.ts";
const ISOLATION_TEST = "tests/sim/queues/share_isolation_test.ts";
const ATTEMPTS_TEST = "tests/sim/queues/queue_attempts_test.ts";
const OPERATIONS_TEST = "tests/sim/queues/queue_operations_test.ts";
const LISTS_TEST = "tests/sim/queues/queue_delay_lists_test.ts";
const STORAGE_TEST = "tests/sim/queues/queue_storage_test.ts";
const STEERING_TEST = "tests/sim/queues/queue_control_headers_test.ts";
const LIFECYCLE_TEST = "tests/sim/queues/queue_lifecycle_test.ts";

/**
 * Creates a bug that a directed test detects, because random faults rarely produce its schedule.
 */
function tested(
  rule: string,
  { name, of = "tests/sim/queues/queues_test.ts", ...edit }: Edit & { name: string; of?: string },
): PlantedBug {
  return { ...bug(rule, edit), test: { file: of, filter: name }, seedsMax: 1 };
}

/** Creates a bug that the scenario `queues` detects. */
function bug(rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "queues" };
}

/** The planted bugs of this file, by name. */
export const PLANTED_QUEUE_BUGS: Readonly<Record<string, PlantedBug>> = {
  takenNotRecorded: bug("Q2: a state record includes all pending messages", {
    file: "server/features/queues/queue_record.ts",
    from: "storedRunsOf(runs),",
    to: "storedRunsOf(runs.filter(({ lease }) => lease === null)),",
  }),
  leasesEndAtRollover: bug("Q8: leases survive a rollover with the same leader", {
    file: PARTITION,
    from: "(sealed))) this.#segment++;",
    to: "(sealed))) this.#segment += 0;",
  }),
  finishedBeforeDeadLetter: bug("Q6: a dead letter is committed before its message is archived", {
    file: QUEUE,
    from: "    if (settings.hasDeadLetters) {",
    to:
      "    for (const run of archiving) state.archive(run.first, run, null);\n    if (settings.hasDeadLetters) {",
  }),
  deadLetterWithoutDate: bug("Q6: a message that fails again gets another dead letter", {
    file: "server/features/queues/dead_letters.ts",
    from: " ${offset} ${run.dateMs}`",
    to: " ${offset}`",
  }),
  delayNotStored: bug("Q14: due times survive a failover", {
    file: "server/features/queues/queue_record.ts",
    from: "ARCHIVING : dateMs > 0 ? DELAYED : DUE;",
    to: "ARCHIVING : DUE;",
  }),
  delayedSkipped: bug("Q2: a queue advances past a message only when it tracks it in a run", {
    file: STATE,
    from: "        this.#insert(stored.runs.length,",
    to: "        if (!isLater) this.#insert(stored.runs.length,",
  }),
  queuesTrimmed: bug(
    "Q16: the segment with the latest queue state is retained until a later one has it",
    {
      file: "server/replication/leader/segments.ts",
      from: "await segment.queues.carryOver();",
      to: "await undefined;",
    },
  ),
  acknowledgedAtOnce: tested("Q1: an acknowledgement is confirmed after its record commits", {
    name: "a majority has its record",
    file: QUEUE,
    from: "if (done.includes(true)) await this.#partition.commit();",
    to: "if (done.includes(true)) this.#partition.changed();",
  }),
  takenWithoutLease: tested("Q3: a segment that rejects appends delivers nothing", {
    name: "isolated leader delivers nothing",
    file: PARTITION,
    from: "    led.writer.ensureWritable();\n",
    to: "",
  }),
  memoryOutlivesLeader: tested("Q3: in-memory state is valid only under one leader", {
    name: "leads a partition again",
    file: PARTITION,
    from: "    const isNext = isOwnedLocally &&",
    to:
      "    if (open !== null) return this.#segment = open.number, true;\n    const isNext = isOwnedLocally &&",
  }),
  leavingIsNoAttempt: tested("Q4: an attempt counts regardless of how it ends", {
    name: "a closed connection ends its attempt",
    file: STATE,
    from: "      if (!isOver(run)) return [run];\n",
    to:
      "      if (!isOver(run)) return [run];\n      if (holder) return [{ ...run, lease: null }];\n",
  }),
  lastAttemptShared: tested("Q18: a retry on its last attempt is delivered alone", {
    name: "crashes its HTTP worker",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: "deliveryMaxOf(run, policy) - delivered",
    to: "Infinity",
  }),
  deliveryLimitIsLocal: tested("Q18: the limit applies across all partitions and nodes", {
    name: "crashes its HTTP worker",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/delivery.ts",
    from: "acquired.deliveryMax - delivery.delivered",
    to: "Infinity",
  }),
  prefetchBesideLastAttempt: tested("Q23: a member with a last attempt gets no other message", {
    name: "prefetching share consumer",
    of: ISOLATION_TEST,
    file: ISOLATION,
    from: "if (isIsolated(tracked)) return null;",
    to: "tracked.held = [];",
  }),
  isolationIsLocal: tested("Q23: a last attempt is isolated across all nodes", {
    name: "one at a time",
    of: ISOLATION_TEST,
    file: ISOLATION,
    from: "mayDeliver = await this.#claim(key);",
    to: "",
  }),
  returnCostsAttempt: tested("Q19: an unprocessed message loses no attempt", {
    name: "an unprocessed message",
    of: ATTEMPTS_TEST,
    file: "server/protocols/http/routes/queues.ts",
    from: 'started ? "release" : "return"',
    to: '"release"',
  }),
  hangUpCostsAttempt: tested("Q19: a response that is not sent costs no attempt", {
    name: "disconnects before",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/worker_calls.ts",
    from: " && !request.signals.some(isAborted)) return acquired;",
    to: ") return acquired;",
  }),
  lostReplyCostsAttempt: tested("Q19: a take request whose response is lost is cancelled", {
    name: "response is lost between",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/forwarded_takes.ts",
    from: "if (response === null) this.#cancel(node, takeId);",
    to: "",
  }),
  closeCostsAttempt: tested("Q19: a graceful close costs no attempt", {
    name: "closes gracefully costs",
    of: ATTEMPTS_TEST,
    file: "server/protocols/kafka/apis/share_fetch.ts",
    from: "{ isGraceful: true }",
    to: "{ isGraceful: false }",
  }),
  closesAreUnbounded: tested("Q19: the number of free graceful closes is limited", {
    name: "keeps closing",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: "closes <= FREE_CLOSES_MAX",
    to: "closes <= Infinity",
  }),
  lateAcceptWhileTaken: tested("Q20: a late accept counts only while the message waits", {
    name: "A late acknowledgement",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: 'return isFree && ending === "lapse";',
    to: 'return ending === "lapse";',
  }),
  lateAcceptAfterSeek: tested("Q20: a seek discards the expired leases", {
    name: "A late acknowledgement",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: "this.#ended.clear();",
    to: "",
  }),
  deadJobIsDone: tested("Q21: the accept of a dead-lettered message is not confirmed", {
    name: "may be delivered again",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: " && !history.mayBeDeadLettered(offset)",
    to: "",
  }),
  unreadableIsGap: tested("Q22: unreadable messages are not treated as a gap", {
    name: "A queue continues after a hole",
    of: "tests/sim/bucket/restore_edge_cases_test.ts",
    file: "server/features/queues/gap_scanner.ts",
    from: "[...messages, ...unreadable]",
    to: "[...messages]",
  }),
  queueOutlivesTopic: tested("Q5: a queue belongs to a topic epoch, not to a topic name", {
    name: "deleted with its topic",
    file: "server/metadata/topic_commands.ts",
    from: "if (state.queues.deleteAllOf(topic.name, state))",
    to: "if (false)",
  }),
  listInLaterRecord: bug("Q7: one record moves a message from the runs to a delay list", {
    file: "server/features/queues/queue_record.ts",
    from: "lists: listFieldsOf(queue),",
    to: "lists: listFieldsOf({ ...queue, lists: queue.lists.filter(({ unsaved }) => !unsaved) }),",
  }),
  takenEntersList: bug("Q9: an acquired message never enters a delay list", {
    file: STATE,
    from: "      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];\n",
    to: "      if (run.lease !== null) delayed.push(run);\n" +
      "      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];\n",
  }),
  listNotWrittenAgain: tested("Q10: a delay list and its first reference are one append", {
    name: "fails on a full disk",
    of: LISTS_TEST,
    file: PARTITION,
    from: "        parts.push(...list.unsaved!);\n",
    to: "        parts.push(...list.unsaved!);\n        list.unsaved = null;\n",
  }),
  listsInAnyOrder: bug("Q11: messages leave all delay lists in one order", {
    file: LISTS,
    from: "compareKeys(list.head, next.head) < 0",
    to: "list.position > next.position",
  }),
  listsSegmentDropped: tested("Q13: an empty segment is retained while its delay list is in use", {
    name: "without messages is retained",
    of: LISTS_TEST,
    file: "server/metadata/segment_commands.ts",
    from: "indexFrom(partition, listsFrom ?? segment) - 1",
    to: "indexFrom(partition, segment) - 1",
  }),
  recoveryForgetsLists: tested("Q13: a recovery's seal also retains such a segment", {
    name: "without messages is retained",
    of: LISTS_TEST,
    file: "server/replication/recovery/recovery.ts",
    from: "listsFrom: listsFromAtEnd(decision, partition),",
    to: "listsFrom: null,",
  }),
  listCompacted: tested("Q13: compaction first carries live delay lists forward", {
    name: "carries a delay list forward",
    of: LISTS_TEST,
    file: "server/features/compaction/run.ts",
    from: "    await this.#carryLists();\n",
    to: "",
  }),
  compactedListIsLost: tested("Q13: a queue whose delay list was compacted redelivers messages", {
    name: "a compacted delay list",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "this.#rewindIfListIsMissing(state);",
    to: "void state;",
  }),
  changesWithoutBase: tested("QS1: a delta follows only its base record", {
    name: "the next one is a snapshot",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "this.#lastRecord !== null && log.isLast(this.#lastRecord);",
    to: "this.#chain.snapshotBytes > 0 && this.requireLeader().writer.control.queuesAt !== null;",
  }),
  onlyLastChangeIsRead: tested("QS1: the next leader reads the snapshot and all deltas", {
    name: "replays the changes",
    of: STORAGE_TEST,
    file: "server/replication/segment/read_queues.ts",
    from: "    at = previousAt;",
    to: "    at = null;",
  }),
  queueRecordsAreFree: tested("QS2: queue state counts toward a user's quota", {
    name: "at most twice",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "    this.#charge(costs);\n",
    to: "",
  }),
  abortsForgottenWithState: tested("QS3: aborted messages are removed before their abort records", {
    name: "exposes no aborted message",
    of: STORAGE_TEST,
    file: "server/features/compaction/state_plan.ts",
    from: "abortedFrom.get(segment.number) ?? Infinity",
    to: "Infinity",
  }),
  jobMemoryStopsQueue: tested("QS4: a partition may always have one pending message", {
    name: "within its fair share of memory",
    of: STORAGE_TEST,
    file: "server/features/queues/pending_message_memory.ts",
    from: "held === 0 ? 1 : 0",
    to: "0",
  }),
  startNotCommitted: tested("Q16: a queue commits its start offset before its first delivery", {
    name: "starts at the end",
    file: PARTITION,
    from: "    if (fromMs !== 0) await this.commit();\n",
    to: "",
  }),
  invalidTimeIsNow: tested(
    "O1: a message with an invalid due time is never delivered automatically",
    {
      name: "holds a message with an invalid",
      of: STEERING_TEST,
      file: "server/features/queues/queue_reads.ts",
      from: "        dateMs = HELD_DATE_MS;\n",
      to: "",
    },
  ),
  invalidTimeIsStored: tested("O1: HTTP rejects an invalid due time", {
    name: "HTTP rejects an invalid",
    of: STEERING_TEST,
    file: "server/broker/message_appends.ts",
    from: "problemWithHeaders(headers, { dateMs, retentionMs });",
    to: "null;",
  }),
  clientHidesJob: tested("O2: only the server's batches can target one queue", {
    name: "does not hide a message",
    of: STEERING_TEST,
    file: "server/features/queues/queue_reads.ts",
    from: " && reader.producerEpoch === SERVER_EPOCH",
    to: "",
  }),
  takeRevivesQueue: tested("O4: a take request doesn't recreate a deleted queue", {
    name: "stays deleted",
    of: LIFECYCLE_TEST,
    file: "server/metadata/queues/queues.ts",
    from: "const isDeleted = deleted !== undefined &&",
    to: "const isDeleted = false &&",
  }),
  lateLeaderBeginsAtEnd: tested("O5: a late leader starts at the queue's creation time", {
    name: "start=latest",
    of: LIFECYCLE_TEST,
    file: "server/features/queues/queue_start.ts",
    from: "createdMs + PROMPT_START_MS) return end;",
    to: "Infinity) return end;",
  }),
  purgeKeepsLists: tested("O8: a purge also drops the messages in delay lists", {
    name: "A purge permanently drops",
    of: OPERATIONS_TEST,
    file: QUEUE,
    from: " + this.lists.dropBefore(end);\n      if (!this.lists.hasBefore(end)) break;",
    to: ";\n      break;",
  }),
  purgeIsNotStored: tested("O8: a purge is committed before its response", {
    name: "A purge permanently drops",
    of: OPERATIONS_TEST,
    file: QUEUE,
    from: "this.#wakeWorkers();\n    await this.#partition.commit();\n    return count;",
    to: "this.#wakeWorkers();\n    return count;",
  }),
  purgeDropsDying: tested("O8: a purge keeps archiving messages", {
    name: "A purge and a seek keep",
    of: OPERATIONS_TEST,
    file: STATE,
    from: "if (run.lease === null) return isWaiting(run) ? [] : [run];",
    to: "if (run.lease === null) return [];",
  }),
  seekIsNotStored: tested("O8: a seek is committed before its response", {
    name: "replays or skips",
    of: OPERATIONS_TEST,
    file: QUEUE,
    from: "await this.#partition.commit();\n    return next;",
    to: "return next;",
  }),
  seekDropsDying: tested("O8: a seek keeps the archiving messages that it skips", {
    name: "A purge and a seek keep",
    of: OPERATIONS_TEST,
    file: STATE,
    from: "(run) => run.cause === null ? [] : [run]",
    to: "() => []",
  }),
  redrivenTwice: tested("O6: the redrive of a single dead letter is recorded", {
    name: "is redriven once",
    of: OPERATIONS_TEST,
    file: "server/features/queues/redrive.ts",
    from: "[...range.redriven, deadLetterOffset]",
    to: "range.redriven",
  }),
  dueDateRemembersStep: tested("O7: due times follow the current clocks", {
    name: "slow is corrected",
    of: STEERING_TEST,
    file: "server/features/queues/feature.ts",
    from: "() => clock.currentWallTimes();",
    to: "() => ({ earliestMs: clock.earliestWallMs(), latestMs: clock.wallMs() });",
  }),
  leasesNotHandedOver: tested("Q17: a leadership transfer preserves the leases", {
    name: "A lease survives",
    file: PARTITION,
    from: "(state) => state.persistLeases()",
    to: "() => false",
  }),
  revokeOpensDeadLetters: tested("removing an ACL never unblocks dead letters", {
    name: "may not read their source",
    of: "tests/sim/queues/dead_letters_test.ts",
    file: "server/features/queues/dead_letter_authorization.ts",
    from: "    const acls = grantedAclsOf(user);\n",
    to:
      '    const acls = grantedAclsOf(user);\n    if (!acls.may("write", "topic", topic)) continue;\n',
  }),
  resetIsNoChoice: tested("resetting another user's dead-letter setting counts as setting it", {
    name: "copying was enabled",
    of: "tests/sim/queues/dead_letters_test.ts",
    file: "server/metadata/queues/dead_letter_setting_changes.ts",
    from: "isReset && !isOverride ?",
    to: "isReset ?",
  }),
  deadLettersIgnoreMemory: tested("dead letters are written within the node's memory limit", {
    name: "within the node's memory",
    of: "tests/sim/queues/dead_letters_test.ts",
    file: "server/features/queues/dead_letter_reads.ts",
    from: "if (more === null) throw new StepTooLargeError(neededBytes);",
    to: "if (more === null) return reservation.resize(neededBytes);",
  }),
  deadLettersAreFree: tested("dead letters count toward the quota of the rejecting user", {
    name: "count toward the quota",
    of: "tests/sim/queues/dead_letters_test.ts",
    file: "server/features/queues/dead_letters.ts",
    from: '"copies", batch.length);',
    to: '"copies", 0 * batch.length);',
  }),
  deadLetterEntersBackup: tested("a dead letter never copies an excluded message into the backup", {
    name: "A shared dead-letter topic",
    of: "tests/sim/queues/dead_letter_settings_test.ts",
    file: "server/features/queues/dead_letters.ts",
    from: "wantsCopy && !isOmitted;",
    to: "wantsCopy;",
  }),
};
