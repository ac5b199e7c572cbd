/**
 * The planted bugs (`planted_bugs.ts`) of the rules of queues. Their names are those of `spec/Queue.tla`.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const STATE = "server/features/queues/queue_state.ts";
const QUEUE = "server/features/queues/leader_queue.ts";
const PARTITION = "server/features/queues/partition_queues.ts";
const LISTS = "server/features/queues/delay_lists.ts";
const ISOLATION = "server/features/queues/member_isolation.ts";
const ISOLATION_TEST = "tests/sim/share_isolation_test.ts";
const ATTEMPTS_TEST = "tests/sim/queue_attempts_test.ts";
const OPERATIONS_TEST = "tests/sim/queue_operations_test.ts";
const LISTS_TEST = "tests/sim/queue_delay_lists_test.ts";
const STORAGE_TEST = "tests/sim/queue_storage_test.ts";
const STEERING_TEST = "tests/sim/queue_control_headers_test.ts";
const LIFECYCLE_TEST = "tests/sim/queue_lifecycle_test.ts";
const WITH_MODEL = {
  name: "gives each message once",
  of: "server/features/queues/delay_lists_test.ts",
  file: LISTS,
};

/** A bug whose schedule random faults rarely bring about. A test plays it. */
function tested(
  rule: string,
  { name, of = "tests/sim/queues_test.ts", ...edit }: Edit & { name: string; of?: string },
): PlantedBug {
  return { ...bug(rule, edit), test: { file: of, filter: name }, seedsMax: 1 };
}

/** A bug that the scenario `queues` finds. */
function bug(rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "queues" };
}

/** By name. */
export const PLANTED_QUEUE_BUGS: Readonly<Record<string, PlantedBug>> = {
  takenNotRecorded: bug("Q2: a record has all that isn't finished", {
    file: "server/features/queues/queue_record.ts",
    from: "storedRunsOf(runs),",
    to: "storedRunsOf(runs.filter(({ lease }) => lease === null)),",
  }),
  leasesEndAtRollover: bug("Q8: a leader that stays keeps its leases", {
    file: PARTITION,
    from: "?.mayHaveLost) this.#segment++;",
    to: "?.mayHaveLost) this.#segment += 0;",
  }),
  finishedBeforeDeadLetter: bug("Q6: a dead letter is committed before its message is finished", {
    file: QUEUE,
    from: "    if (settings.hasDeadLetters) {",
    to:
      "    for (const run of dying) state.archive(run.first, run, null);\n    if (settings.hasDeadLetters) {",
  }),
  deadLetterWithoutDate: bug("Q6: a message that dies again gets another letter", {
    file: "server/features/queues/dead_letters.ts",
    from: " ${offset} ${run.dateMs}`",
    to: " ${offset}`",
  }),
  delayNotStored: bug("Q14: the dates of delays outlive the leader", {
    file: "server/features/queues/queue_record.ts",
    from: "ARCHIVING : dateMs > 0 ? DELAYED : DUE;",
    to: "ARCHIVING : DUE;",
  }),
  delayedSkipped: bug("Q2: a queue passes a message only as that enters its runs", {
    file: STATE,
    from: "        this.#insert(stored.runs.length,",
    to: "        if (!isLater) this.#insert(stored.runs.length,",
  }),
  queuesTrimmed: bug("Q16: the segment with the last queues stays until a later one has them", {
    file: "server/replication/leader/segments.ts",
    from: "await segment.queues.carryOver();",
    to: "await undefined;",
  }),
  acknowledgedAtOnce: tested("Q1: an acknowledgement is answered when its record is committed", {
    name: "no majority has its record",
    file: QUEUE,
    from: "if (done.includes(true)) await this.#partition.commit();",
    to: "if (done.includes(true)) this.#partition.changed();",
  }),
  takenWithoutLease: tested("Q3: a segment that takes nothing gives out nothing", {
    name: "cut off gives out nothing",
    file: PARTITION,
    from: "    led.writer.mustAccept();\n",
    to: "",
  }),
  memoryOutlivesLeader: tested("Q3: memory holds only while one node leads", {
    name: "leads a partition again",
    file: PARTITION,
    from: "    const isNext = isOwnedLocally &&",
    to:
      "    if (open !== null) return this.#segment = open.number, true;\n    const isNext = isOwnedLocally &&",
  }),
  leavingIsNoAttempt: tested("Q4: an attempt counts however it ends", {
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
  deliveryLimitIsLocal: tested("Q18: the limit holds over all partitions and nodes", {
    name: "crashes its HTTP worker",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/delivery.ts",
    from: "taken.deliveryMax - delivery.delivered",
    to: "Infinity",
  }),
  prefetchBesideLastAttempt: tested("Q23: a member with a last attempt gets no other job", {
    name: "prefetching share consumer",
    of: ISOLATION_TEST,
    file: ISOLATION,
    from: "if (known.isolated !== null) return null;",
    to: "known.held = 0;",
  }),
  isolationIsLocal: tested("Q23: a last attempt is alone over all nodes", {
    name: "one at a time",
    of: ISOLATION_TEST,
    file: ISOLATION,
    from: "mayDeliver = await this.#claim(key);",
    to: "",
  }),
  returnCostsAttempt: tested("Q19: a job that was not begun loses no attempt", {
    name: "was not begun",
    of: ATTEMPTS_TEST,
    file: "server/protocols/http/queues.ts",
    from: '"return" as const',
    to: '"release" as const',
  }),
  hangUpCostsAttempt: tested("Q19: a response that is not sent costs no attempt", {
    name: "hangs up before",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/queues.ts",
    from: " && !request.signals.some(isAborted)) return taken;",
    to: ") return taken;",
  }),
  lostReplyCostsAttempt: tested("Q19: a take whose reply is lost is cancelled", {
    name: "reply is lost between",
    of: ATTEMPTS_TEST,
    file: "server/features/queues/forwarded_takes.ts",
    from: "if (response === null) this.#cancel(node, takeId);",
    to: "",
  }),
  closeCostsAttempt: tested("Q19: an orderly close costs no attempt", {
    name: "closes in order costs",
    of: ATTEMPTS_TEST,
    file: "server/protocols/kafka/apis/share_fetch.ts",
    from: "{ isGraceful: true }",
    to: "{ isGraceful: false }",
  }),
  closesAreUnbounded: tested("Q19: only the first closes are free", {
    name: "close in order dies",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: "closes <= FREE_CLOSES_MAX",
    to: "closes <= Infinity",
  }),
  lateAcceptWhileTaken: tested("Q20: a late accept counts only while the job waits", {
    name: "A late acknowledgement",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: 'return isFree && ending === "lapse";',
    to: 'return ending === "lapse";',
  }),
  lateAcceptAfterSeek: tested("Q20: a seek forgets the ended leases", {
    name: "A late acknowledgement",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: "this.#ended.clear();",
    to: "",
  }),
  deadJobIsDone: tested("Q21: the accept of a dead job is not done", {
    name: "may be delivered again",
    of: ATTEMPTS_TEST,
    file: STATE,
    from: " && !history.mayBeDead(offset)",
    to: "",
  }),
  unreadableIsGap: tested("Q22: unreadable messages are no gap", {
    name: "A queue goes on behind a hole",
    of: "tests/sim/hard_restores_test.ts",
    file: "server/features/queues/gap_scanner.ts",
    from: "[...messages, ...unreadable]",
    to: "[...messages]",
  }),
  queueOutlivesTopic: tested("Q5: a queue belongs to one topic, and not to its name", {
    name: "forgotten with its topic",
    file: "server/metadata/state.ts",
    from: "if (this.queues.deleteAllOf(topic.name))",
    to: "if (false)",
  }),
  listInLaterRecord: bug("Q7: a message leaves the runs and enters a list in one record", {
    file: "server/features/queues/queue_record.ts",
    from: "lists: listFieldsOf(queue),",
    to: "lists: listFieldsOf({ ...queue, lists: queue.lists.filter(({ unsaved }) => !unsaved) }),",
  }),
  takenEntersList: bug("Q9: what is taken never enters a list", {
    file: STATE,
    from: "      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];\n",
    to: "      if (run.lease !== null) delayed.push(run);\n" +
      "      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];\n",
  }),
  listNotWrittenAgain: tested("Q10: a list and the record that first names it are one append", {
    name: "a full disk has refused",
    of: LISTS_TEST,
    file: PARTITION,
    from: "        parts.push(...list.unsaved!);\n",
    to: "        parts.push(...list.unsaved!);\n        list.unsaved = null;\n",
  }),
  listsInAnyOrder: bug("Q11: messages leave all lists in one order", {
    file: LISTS,
    from: "compareKeys(list.head, next.head) < 0",
    to: "list.position > next.position",
  }),
  markForgottenAtMerge: tested("Q11: the mark holds for a merged list, too", {
    ...WITH_MODEL,
    from: "    this.#add(merged, left);\n",
    to: "    this.#add(merged, left);\n    stored.mark = NO_MARK;\n",
  }),
  dateBeforeMark: tested("Q12: what enters a list gets a date behind the mark", {
    ...WITH_MODEL,
    from: "const earliestMs = stored.mark.dateMs + 1;",
    to: "const earliestMs = 0;",
  }),
  listsSegmentDropped: tested("Q13: a segment without messages stays while its list is in use", {
    name: "without messages stays",
    of: LISTS_TEST,
    file: "server/metadata/state.ts",
    from: "indexFrom(partition, listsFrom ?? segment) - 1",
    to: "indexFrom(partition, segment) - 1",
  }),
  recoveryForgetsLists: tested("Q13: the seal of a recovery keeps it, too", {
    name: "without messages stays",
    of: LISTS_TEST,
    file: "server/replication/recovery/recovery.ts",
    from: "listsFrom: listsFromAtEnd(decision, partition),",
    to: "listsFrom: null,",
  }),
  listCompacted: tested("Q13: compaction carries the lists in use forward first", {
    name: "carries a list forward",
    of: LISTS_TEST,
    file: "server/features/compaction/run.ts",
    from: "    await this.#carryLists();\n",
    to: "",
  }),
  compactedListIsLost: tested("Q13: a queue whose list is compacted starts again", {
    name: "names a compacted list",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "this.#rewindIfListIsMissing(state);",
    to: "void state;",
  }),
  changesWithoutBase: tested("QS1: changes follow only the record from which they differ", {
    name: "the next one is a snapshot",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "this.#lastRecord !== null && log.isLast(this.#lastRecord);",
    to: "this.#chain.snapshotBytes > 0 && this.mustLead().writer.control.queuesAt !== null;",
  }),
  onlyLastChangeIsRead: tested("QS1: the next leader reads the snapshot and all changes", {
    name: "replays the changes",
    of: STORAGE_TEST,
    file: "server/replication/segment/read_queues.ts",
    from: "    at = previousAt;",
    to: "    at = null;",
  }),
  queueRecordsAreFree: tested("QS2: what a queue stores counts toward a user's quota", {
    name: "at most twice",
    of: STORAGE_TEST,
    file: PARTITION,
    from: "    this.#charge(costs);\n",
    to: "",
  }),
  abortsForgottenWithState: tested("QS3: aborted messages go before the records that list them", {
    name: "no aborted message back",
    of: STORAGE_TEST,
    file: "server/features/compaction/state_plan.ts",
    from: "abortedFrom.get(segment.number) ?? Infinity",
    to: "Infinity",
  }),
  jobMemoryStopsQueue: tested("QS4: a partition without jobs in memory always gets one", {
    name: "share of the node's memory",
    of: STORAGE_TEST,
    file: "server/features/queues/pending_message_memory.ts",
    from: "held === 0 ? 1 : 0",
    to: "0",
  }),
  sentBackWhileDying: tested("Q15: a letter is sent back only when its message is finished", {
    name: "until a dying message is finished",
    of: "server/features/queues/queue_state_test.ts",
    file: STATE,
    from: '    if (run !== undefined && run.cause !== null) return "later";\n',
    to: "",
  }),
  startNotCommitted: tested("Q16: where a queue begins is committed before it gives out anything", {
    name: "begins at the end",
    file: PARTITION,
    from: "    if (fromMs !== 0) await this.commit();\n",
    to: "",
  }),
  invalidTimeIsNow: tested("O1: a job with an invalid time is never delivered by itself", {
    name: "holds a job with an invalid",
    of: STEERING_TEST,
    file: "server/features/queues/queue_reads.ts",
    from: "        dateMs = HELD_DATE_MS;\n",
    to: "",
  }),
  invalidTimeIsStored: tested("O1: HTTP refuses an invalid time", {
    name: "HTTP refuses an invalid",
    of: STEERING_TEST,
    file: "server/protocols/http/appends.ts",
    from: "problemWithHeaders(headers, dateMs);",
    to: "null;",
  }),
  clientHidesJob: tested("O2: only the server's batches are for one queue", {
    name: "hides no job",
    of: STEERING_TEST,
    file: "server/features/queues/queue_reads.ts",
    from: " && reader.producerEpoch === SERVER_EPOCH",
    to: "",
  }),
  deadLetterTopicIsShared: tested("O3: two queues never have the same default dead-letter topic", {
    name: "never gives two queues",
    of: "server/metadata/dead_letter_topics_test.ts",
    file: "server/metadata/dead_letter_topics.ts",
    from: "if (isPlain && readable",
    to: "if (readable",
  }),
  takeRevivesQueue: tested("O4: a take doesn't create a deleted queue", {
    name: "stays deleted",
    of: LIFECYCLE_TEST,
    file: "server/metadata/queues.ts",
    from: "const isDeleted = deleted !== undefined &&",
    to: "const isDeleted = false &&",
  }),
  lateLeaderBeginsAtEnd: tested("O5: a late leader begins where the queue was created", {
    name: "start=latest",
    of: LIFECYCLE_TEST,
    file: "server/features/queues/queue_start.ts",
    from: "createdMs + PROMPT_START_MS) return end;",
    to: "Infinity) return end;",
  }),
  purgeKeepsLists: tested("O8: a purge drops the jobs in lists, too", {
    name: "A purge drops",
    of: OPERATIONS_TEST,
    file: STATE,
    from:
      "const next = Math.max(this.stored.next, end);\n    Object.assign(this.stored, { next, lists: [], ",
    to: "const next = Math.max(this.stored.next, end);\n    Object.assign(this.stored, { next, ",
  }),
  purgeIsNotStored: tested("O8: a purge is committed before its response", {
    name: "A purge drops",
    of: OPERATIONS_TEST,
    file: QUEUE,
    from: "this.#invalid.atMs = -Infinity;\n    await this.#partition.commit();",
    to: "this.#invalid.atMs = -Infinity;",
  }),
  purgeDropsDying: tested("O8: a purge keeps dying jobs", {
    name: "A purge and a seek keep",
    of: OPERATIONS_TEST,
    file: STATE,
    from: "Infinity }, (run) => isWaiting(run) ? [] : [run]);",
    to: "Infinity }, (run) => run.lease === null ? [] : [run]);",
  }),
  seekIsNotStored: tested("O8: a seek is committed before its response", {
    name: "A seek replays",
    of: OPERATIONS_TEST,
    file: QUEUE,
    from: "await this.#partition.commit();\n    return next;",
    to: "return next;",
  }),
  seekDropsDying: tested("O8: a seek keeps the dying jobs that it skips", {
    name: "A purge and a seek keep",
    of: OPERATIONS_TEST,
    file: STATE,
    from: "(run) => run.cause === null ? [] : [run]",
    to: "() => []",
  }),
  redrivenTwice: tested("O6: a letter that was redriven by itself is noted", {
    name: "is redriven once",
    of: OPERATIONS_TEST,
    file: "server/features/queues/redrive.ts",
    from: "[...known.redriven, deadLetterOffset]",
    to: "known.redriven",
  }),
  dueDateRemembersStep: tested("O7: due dates follow the present clocks", {
    name: "slow is corrected",
    of: STEERING_TEST,
    file: "server/features/queues/feature.ts",
    from: "() => clock.currentWallTimes();",
    to: "() => ({ earliestMs: clock.earliestWallMs(), latestMs: clock.wallMs() });",
  }),
  leasesNotHandedOver: tested("Q17: a planned change of the leader keeps the leases", {
    name: "A lease goes on",
    file: PARTITION,
    from: "(state) => state.persistLeases()",
    to: "() => false",
  }),
  revokeOpensDeadLetters: tested("revoking a right never lets dead letters pass", {
    name: "may not read their source",
    of: "tests/sim/dead_letters_test.ts",
    file: "server/features/queues/dead_letter_authorization.ts",
    from: "    const acls = grantedAclsOf(user);\n",
    to:
      '    const acls = grantedAclsOf(user);\n    if (!acls.may("write", "topic", topic)) continue;\n',
  }),
  resetIsNoChoice: tested("whoever resets another user's setting of dead letters has chosen it", {
    name: "switched on",
    of: "tests/sim/dead_letters_test.ts",
    file: "server/metadata/dead_letter_setting_changes.ts",
    from: "isReset && !isOverride ?",
    to: "isReset ?",
  }),
  deadLettersIgnoreMemory: tested("dead letters are written within the node's memory for them", {
    name: "within the node's memory",
    of: "tests/sim/dead_letters_test.ts",
    file: "server/features/queues/dead_letter_reads.ts",
    from: "if (more === null) throw new StepTooLargeError(neededBytes);",
    to: "if (more === null) return reservation.resize(neededBytes);",
  }),
  deadLettersAreFree: tested("dead letters count toward the quota of the user who rejects", {
    name: "count toward the quota",
    of: "tests/sim/dead_letters_test.ts",
    file: "server/features/queues/dead_letters.ts",
    from: '"copies", batch.length);',
    to: '"copies", 0 * batch.length);',
  }),
  deadLetterEntersBackup: tested("a dead letter takes no excluded message into the bucket", {
    name: "A shared dead-letter topic",
    of: "tests/sim/dead_letter_settings_test.ts",
    file: "server/features/queues/dead_letters.ts",
    from: "wantsCopy && !isOmitted;",
    to: "wantsCopy;",
  }),
};
