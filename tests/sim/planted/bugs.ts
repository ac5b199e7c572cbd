/**
 * Planted bugs (mutation testing). Each one breaks a rule in a copy of the source code, and the
 * simulation must detect it. This proves that the simulation checks the rule.
 *
 * An edit quotes the line that implements the rule. If that line changes, the bug can't be planted,
 * and a test fails. Verify that the code still follows the rule, and quote the new line here.
 *
 * @module
 */

import type { Edit } from "../../helpers/source_copy.ts";
import type { SituationName } from "../replication/failovers.ts";
import { PLANTED_DISK_BUGS } from "./disk_bugs.ts";
import { PLANTED_FETCH_SESSION_BUGS } from "./fetch_session_bugs.ts";
import { PLANTED_ZONE_READ_BUGS } from "./zone_read_bugs.ts";
import { PLANTED_FAILOVER_BUGS } from "./failover_bugs.ts";
import { PLANTED_APPEND_BUGS } from "./append_bugs.ts";
import { PLANTED_BUCKET_BUGS } from "./bucket_bugs.ts";
import { PLANTED_COMPACTION_BUGS } from "./compaction_bugs.ts";
import { PLANTED_ERASURE_BUGS } from "./erasure_bugs.ts";
import { PLANTED_FOLD_BUGS } from "./fold_bugs.ts";
import { PLANTED_FORMAT_BUGS } from "./format_bugs.ts";
import { PLANTED_GROUP_BUGS } from "./group_bugs.ts";
import { PLANTED_INTEGER_BUGS } from "./integer_bugs.ts";
import { PLANTED_RAFT_BUGS } from "./raft_bugs.ts";
import { PLANTED_QUOTA_BUGS } from "./quota_bugs.ts";
import { PLANTED_TRUST_BUGS } from "./trust_bugs.ts";
import { PLANTED_UPGRADE_BUGS } from "./upgrade_bugs.ts";
import { PLANTED_WORKER_BUGS } from "./worker_bugs.ts";
import { PLANTED_TRANSACTION_BUGS } from "./transaction_bugs.ts";
import { PLANTED_QUEUE_BUGS } from "./queue_bugs.ts";
import { PLANTED_SECRET_BUGS } from "./secret_bugs.ts";
import { PLANTED_INTAKE_BUGS } from "./intake_bugs.ts";
import { PLANTED_TAIL_CACHE_BUGS } from "./tail_cache_bugs.ts";
import { PLANTED_MEMORY_BUGS } from "./memory_bugs.ts";
import { PLANTED_REQUEST_BUGS } from "./request_bugs.ts";
import type { ScenarioName } from "../seeded/simulation.ts";
import { PLANTED_MIRROR_BUGS } from "./mirror_bugs.ts";

/** One planted bug. */
export interface PlantedBug {
  /** The design rule that the bug breaks (docs/internals/). */
  readonly rule: string;
  readonly edits: readonly Edit[];
  /**
   * The scenario of the search. If `null`, the seed selects one. Special values:
   *
   * - `store`: single log stores on failing disks (`tests/sim/storage/`), for bugs that replication
   *   masks.
   * - `reserve`: the same stores on full disks, with the library's reserve.
   * - `raft`: standalone Raft groups (`tests/sim/raft/`).
   * - `gaps`: offsets without a message (`gaps.ts`).
   * - `failovers`: one `situation` of `failovers.ts`.
   */
  readonly scenario: ScenarioName | "store" | "reserve" | "raft" | "gaps" | "failovers" | null;
  readonly situation?: SituationName;
  /**
   * A directed test that must fail, for a schedule that random faults rarely produce. If it is set,
   * no seed is run.
   */
  readonly test?: { readonly file: string; readonly filter: string };
  /**
   * Maximum number of seeds to detect the bug. Default: {@link SEEDS_MAX}. Only component
   * simulations need another limit.
   */
  readonly seedsMax?: number;
  /** The first seed of the search. It doesn't apply to `failovers` or to a `test`. */
  readonly firstSeed?: number;
  /**
   * Whether the search must also detect the bug without the specification, using only client
   * responses, replicas, and the recovery after the faults. `byHand`: only with
   * `--bug all --outside`, because it needs too many seeds for a test. `null`: such a search
   * doesn't detect the bug. Absent: not required.
   */
  readonly outside?: "always" | "byHand" | null;
  /**
   * Set if only an assertion detects the bug. Otherwise a checker must also detect it, with
   * `assert` disabled.
   */
  readonly needsAssertion?: true;
}

/**
 * Default seed limit. Every code change alters which seeds detect a bug. A search stops at the
 * first such seed, so a high limit costs nothing while the bug is detected. If one seed in ten
 * detects a bug, 200 seeds miss it once in a billion changes. Give a rarer bug a `test`, because
 * its search would be slow.
 */
export const SEEDS_MAX = 200;

export type { Edit };

const REPLICAS = "server/replication/follower/replicas.ts";
const RECOVERY = "server/replication/recovery/recovery.ts";
const COORDINATOR = "server/features/groups/coordinator.ts";
const SEGMENT_OWNER = "server/features/groups/coordination/segment_owner.ts";
const PARTITION_QUEUE = "server/controller/append/partition_queue.ts";
const PENDING_APPEND = "server/controller/append/pending_append.ts";
const TRACKER = "server/replication/leader/commit_tracker.ts";

/**
 * The simulated disk rejects all changes after a failed sync, which would mask store bugs. This
 * edit disables that.
 */
const FORGETFUL_DISK: Edit = {
  file: "tests/sim/world/sim_disk.ts",
  from: "if (this.#failedSync !== null) throw this.#failedSync;",
  to: "",
};

/** All planted bugs, by name. */
export const PLANTED_BUGS: Readonly<Record<string, PlantedBug>> = {
  ...PLANTED_DISK_BUGS,
  ...PLANTED_FAILOVER_BUGS,
  ...PLANTED_FETCH_SESSION_BUGS,
  ...PLANTED_MIRROR_BUGS,
  ...PLANTED_ZONE_READ_BUGS,
  ...PLANTED_COMPACTION_BUGS,
  ...PLANTED_FORMAT_BUGS,
  ...PLANTED_GROUP_BUGS,
  ...PLANTED_INTEGER_BUGS,
  ...PLANTED_QUOTA_BUGS,
  ...PLANTED_TRUST_BUGS,
  ...PLANTED_WORKER_BUGS,
  ...PLANTED_SECRET_BUGS,
  ...PLANTED_UPGRADE_BUGS,
  ...PLANTED_TRANSACTION_BUGS,
  ...PLANTED_QUEUE_BUGS,
  ...PLANTED_REQUEST_BUGS,
  ...PLANTED_TAIL_CACHE_BUGS,
  ...PLANTED_INTAKE_BUGS,
  ...PLANTED_MEMORY_BUGS,
  ...PLANTED_BUCKET_BUGS,
  ...PLANTED_FOLD_BUGS,
  ...PLANTED_ERASURE_BUGS,
  ...PLANTED_APPEND_BUGS,
  fenceNotDurable: {
    rule: "a replica makes the fence durable before it responds",
    edits: [{
      file: REPLICAS,
      from: "    await durable;\n    const replica = this.#replicaOf(target);",
      to: "    durable.catch(() => {});\n    const replica = this.#replicaOf(target);",
    }, {
      // Without this edit, the sync of the replica's records makes the fence durable, too.
      file: REPLICAS,
      from: "const { durable } = await replica.settle();\n      const { log }",
      to: "const { durable } = replica.extent;\n      const { log }",
    }],
    scenario: "isolatedWriter",
    outside: "byHand",
  },
  cutShortWriterCommits: {
    rule: "no message is acknowledged after the sealed length is chosen",
    edits: [{
      file: "server/replication/leader/segment_writer.ts",
      from: "    this.#isSealedEarly = true;\n    this.#tracker.finish();\n",
      to: "    this.#isSealedEarly = true;\n",
    }],
    scenario: "stalledDisks",
  },
  fencedReplicaAcknowledges: {
    rule: "a fenced replica rejects the leader's appends",
    edits: [{
      file: REPLICAS,
      from: "this.#isCertain(name) && !fences.has(name);",
      to: "this.#isCertain(name) && fences !== null;",
    }],
    scenario: "isolatedWriter",
    outside: "byHand",
  },
  uncertainAppends: {
    rule: "an uncertain replica accepts no append and acknowledges nothing",
    edits: [{
      file: REPLICAS,
      from: "this.#isCertain(name) && !fences.has(name);",
      to: "!fences.has(name);",
    }, {
      // Without this edit, a restarted node rejects the append, because its metadata shows that the
      // seal has started.
      file: "server/replication/follower/replicas.ts",
      from: "info.number === target.segment && !info.isSealing &&",
      to: "info.number === target.segment &&",
    }],
    scenario: "forgottenFences",
    outside: null,
  },
  fencesRestOnLeases: {
    rule: "safety depends on fences, never on leases or clocks",
    edits: [{
      file: REPLICAS,
      from: "    const durable = this.#deps.fences.add(target);",
      to: "    const durable = Promise.resolve();",
    }],
    scenario: "isolatedWriter",
    outside: "byHand",
  },
  acknowledgedBeforeDurable: {
    rule: "a message is committed only when it is durable on a majority",
    edits: [{
      file: "server/replication/follower/replica.ts",
      from: "    log.appendFor({ resolve: onDurable, reject: onRejected }, missing);\n",
      to: "    log.appendFor({ resolve: () => {}, reject: () => {} }, missing);\n" +
        "    queueMicrotask(onDurable);\n",
    }, {
      file: "server/replication/leader/segment_writer.ts",
      from: "    log.appendFor(append, batch);\n",
      to:
        "    const reject = (error: Error) => void (append.position < 0 && append.reject(error));\n" +
        "    log.appendFor({ resolve: () => {}, reject }, batch);\n" +
        "    queueMicrotask(() => append.position >= 0 && append.resolve());\n",
    }],
    scenario: "blackouts",
    outside: "always",
  },
  absentFileCut: {
    rule: "a log store with a missing file does not open, and changes nothing",
    edits: [{
      file: "storage/recovery/recovery.ts",
      from: "if (this.missing.length > 0 && !this.#world.isReadOnly) {",
      to: "if (this.missing.length < 0) {",
    }],
    scenario: "absentFiles",
    outside: "always",
  },
  failedSyncRetried: {
    rule: "a failed fsync is final",
    edits: [{
      file: "storage/writing/group_commit.ts",
      from: "return this.#store.disk.commit(writes, this.#filesToSync.map((file) => file.disk!));",
      to: `const files = this.#filesToSync.map((file) => file.disk!);
      return this.#store.disk.commit(writes, files).catch((error) => {
        if (error.op !== "sync") throw error;
        return this.#store.disk.commit([], files);
      });`,
    }, FORGETFUL_DISK],
    // One in 25 `blackouts` seeds detects it, because data lost by a failed sync is usually
    // rewritten before the next power loss.
    scenario: null,
    test: { file: "storage/log_store_faults_test.ts", filter: "after a failed sync" },
  },
  checkpointAfterFailedSync: {
    rule: "a failed log store writes no checkpoint",
    edits: [{
      file: "storage/writing/checkpoint_writer.ts",
      from: "    this.#throwIfFailed();\n",
      to: "",
    }, {
      // A newly opened descriptor doesn't report earlier lost writes.
      file: "tests/sim/world/sim_disk.ts",
      from: "this.#mustSync(file as SimFile, (file as SimFile).second);",
      to: "this.#mustSync(file as SimFile, (file as SimFile).inode.openDescriptor());",
    }, FORGETFUL_DISK],
    scenario: "store",
    seedsMax: 300,
  },
  countFromAnyOne: {
    rule: "recovery needs R − W + 1 certain replicas to choose the sealed length",
    edits: [{
      file: RECOVERY,
      from: "return replicas - majorityOf(replicas) + 1;",
      to: "return replicas > 0 ? 1 : 0;",
    }],
    scenario: "laggingReplicas",
    outside: "byHand",
  },
  countFromTheFirst: {
    rule: "the sealed length is the maximum length of the fenced replicas",
    edits: [{
      file: RECOVERY,
      from: "response.length > longest.length",
      to: "response.length < longest.length",
    }],
    scenario: "laggingReplicas",
    outside: "always",
  },
  uncertainCounts: {
    rule: "an uncertain replica provides data, but doesn't count toward the quorum",
    edits: [{
      file: RECOVERY,
      from: "if (response.isCertain) certain++;",
      to: "certain++;",
    }],
    scenario: "forgottenWrites",
    outside: "always",
  },
  writerResumes: {
    rule: "a node that restarts does not append to an open segment that it led before",
    edits: [
      {
        file: "server/metadata/node_commands.ts",
        from: "if (open.leader !== node.id || open.replicas.length > 1) continue;",
        to: "if (open.leader !== node.id) continue;",
      },
      {
        file: "server/replication/leader/open_segment.ts",
        from: "log.endPosition === 0 || info.replicas.length === 1,",
        to: "true,",
      },
    ],
    scenario: null,
    outside: "always",
  },
  sealedTwice: {
    rule: "SealSegment applies only to a segment in the expected state",
    edits: [{
      file: "server/metadata/segment_commands.ts",
      from: "  if (segment.count === null) return segment;\n",
      to: "  if (segment !== null) return segment;\n",
    }],
    scenario: "ambushes",
    outside: "byHand",
  },
  acknowledgedBeforeMajority: {
    rule: "a message is committed when it is durable on a majority of the replica set",
    edits: [{
      file: TRACKER,
      from: "quorumPosition = majorityValue(durable);",
      to: "quorumPosition = Math.max(...durable);",
    }],
    scenario: "laggingReplicas",
    outside: "always",
  },
  acknowledgedAfterCount: {
    rule: "a segment acknowledges no message after its sealed length is chosen",
    edits: [{
      file: "server/replication/leader/segment_writer.ts",
      from: "  ensureWritable(): void {\n    if (this.#isClosed) {",
      to: "  ensureWritable(): void {\n    if (this.#isClosed && this.#abandoned) {",
    }],
    scenario: null,
    outside: "always",
  },
  tailNotCut: {
    rule: "a replica truncates records beyond the sealed length",
    edits: [{
      file: "server/replication/follower/replica.ts",
      from: "if (log === undefined || log.endPosition <= position) return;",
      to: "if (log === undefined || log.endPosition >= 0) return;",
    }],
    scenario: "laggingReplicas",
    outside: "always",
  },
  cursorMovesFirst: {
    rule: "the shared cursor advances only after the messages before it are read",
    edits: [{
      file: "server/replication/leader/shared_cursor.ts",
      from: "const entries = await this.#source.read(from, { count, maxBytes: READ_BYTES_MAX });",
      to: `await this.#moving;
      await this.#writer.moveCursor(from + count);
      this.#committed = from + count;
      const entries = await this.#source.read(from, { count, maxBytes: READ_BYTES_MAX })
        .catch((error) => {
          this.#next = from + count;
          throw error;
        });`,
    }],
    scenario: null,
    outside: "byHand",
  },
  cursorForgotten: {
    rule: "recovery restores the shared cursor from its last control record",
    edits: [{
      file: RECOVERY,
      from: "const cursor = newestCursor(decision.responses) ?? partition.cursor;",
      to: "const cursor = partition.cursor;",
    }],
    scenario: null,
    outside: "always",
  },
  lossNotReported: {
    rule: "if too few replicas are certain, the possible loss is reported",
    edits: [{
      file: RECOVERY,
      from: "return { longest, mayHaveLost, responses,",
      to: "return { longest, mayHaveLost: false, responses,",
    }],
    scenario: "beyondPromise",
    outside: "always",
  },
  wipedDiskAccepted: {
    rule: "a node id that returns with a different incarnation is rejected",
    edits: [{
      file: "server/metadata/node_commands.ts",
      from: "  if (registered && registered.incarnation !== node.incarnation) {",
      to: "  if (registered && node.incarnation === node.raftHost) {",
    }, {
      file: "server/cluster/membership/join.ts",
      from: "  if (registered && registered.incarnation !== node.incarnation) {",
      to: "  if (registered && node.incarnation === cluster.clusterId) {",
    }],
    scenario: "replacements",
    outside: "always",
  },
  batchDivided: {
    rule: "a batch is appended atomically to one segment",
    edits: [{
      file: "server/replication/leader/segment_writer.ts",
      from: "  appendAtomically(caller: AppendWaiter, batch: RecordBatch): void {\n",
      to: `  appendAtomically(caller: AppendWaiter, batch: RecordBatch): void {
    const room = Math.max(1, this.#entriesMax - this.log.endOffset);
    const first = new RecordReader(batch.bytes);
    if (first.next() && first.positions > room) {
      const values = [...readMessages(first.payload())].slice(0, room).map(({ value }) => value!);
      const encoder = new ValueBatches({ clock: { wallMs: () => 0 }, crc32c: crc32cByTables });
      const part = encoder.pack(values, first.largestTimestampMs);
      this.appendAtomically({ resolve() {}, reject() {} }, part);
      return caller.reject(new SegmentClosedError("the segment is full"));
    }
`,
    }, {
      file: "server/replication/leader/segment_writer.ts",
      from: '} from "../../../storage/mod.ts";\n',
      to: 'crc32cByTables, RecordReader } from "../../../storage/mod.ts";\n' +
        'import { readMessages, ValueBatches } from "../../records/mod.ts";\n',
    }],
    scenario: "batches",
  },
  appendOffsetWrong: {
    rule: "an append returns the batch's base offset, even if it is forwarded",
    edits: [{
      file: PENDING_APPEND,
      from: 'if (typeof result === "number") waiter.resolve(result);',
      to: 'if (typeof result === "number") waiter.resolve(results[0] as number);',
    }],
    scenario: "batches",
  },
  fetchUncommitted: {
    rule: "a fetch returns only committed messages",
    edits: [{
      file: "server/replication/leader/segment_writer.ts",
      from: "    return this.#tracker.readable.offset;",
      to: "    return (this as { written?: number }).written ?? this.#tracker.readable.offset;",
    }, {
      file: "server/replication/leader/segment_writer.ts",
      from: "    this.#tracker.written(append);\n",
      to:
        "    this.#tracker.written(append);\n    Object.assign(this, { written: append.offset });\n" +
        "    const end = this.baseOffset + append.offset;\n" +
        "    this.#context.onReadable(this.#deps.partition, end, this.baseOffset + this.committed.offset);\n",
    }, {
      file: "server/replication/leader/open_segment.ts",
      from: "    return this.#info.baseOffset + this.writer.committed.offset;",
      to: "    const { committed, readableOffset } = this.writer;\n" +
        "    return this.#info.baseOffset + Math.max(committed.offset, readableOffset);",
    }],
    scenario: "laggingReplicas",
  },
  trimUndone: {
    rule: "trimmed messages never reappear",
    edits: [{
      file: "server/metadata/segment_commands.ts",
      from: "  partition.segments.splice(0, deletedCount);\n",
      to: "  const gone = partition.segments.splice(0, deletedCount);\n" +
        "  Object.assign(partition, { gone });\n",
    }, {
      file: "server/metadata/segment_commands.ts",
      from: "  partition.cursor = Math.max(command.cursor, logStartOffsetOf(partition));\n",
      to: "  partition.cursor = Math.max(command.cursor, logStartOffsetOf(partition));\n" +
        "  partition.segments.unshift(...(partition as { gone?: SegmentInfo[] }).gone ?? []);\n" +
        "  Object.assign(partition, { gone: [] });\n",
    }],
    scenario: "trims",
  },
  trimmedKept: {
    rule: "trimmed segments are removed from every disk",
    edits: [{
      file: "server/metadata/state.ts",
      from: "if (info === undefined) return foldedRangeOf(partition, segment) === undefined;",
      to: "if (segment > 0) return segment < partition.topicEpoch;",
    }, {
      // The checker uses the edited function, so it needs a correct copy here.
      file: "tests/sim/checks/replicas_checker.ts",
      from: "if (target !== null && state.isGone(target)) return",
      to:
        "if (target !== null && target.segment < (state.partitions.get(target.partition)?.segments[0]!.number ?? 0)) return",
    }],
    scenario: "trims",
  },
  trimmedTooMuch: {
    rule: "a topic retains all messages within its retention limits",
    edits: [{
      file: "server/replication/leader/retention.ts",
      from: "messagesLeft >= (entries ?? Infinity)",
      to: "messagesLeft >= (entries ?? Infinity) / 2",
    }],
    scenario: "retention",
  },
  cursorLeftBehind: {
    rule: "the shared cursor skips trimmed messages",
    edits: [{
      file: "server/replication/leader/shared_cursor.ts",
      from: "Math.max(this.#next, this.#firstOffset());",
      to: "Math.max(this.#next, 0 * this.#firstOffset());",
    }, {
      // Without this edit, the cursor retries the read forever.
      file: "server/replication/leader/shared_cursor.ts",
      from: "if (this.#firstOffset() > reading) {",
      to: "if (this.#firstOffset() > reading && consumers.length === 0) {",
    }],
    scenario: "trims",
  },
  numberUsedAgain: {
    rule: "a segment number is never reused, so data of a deleted topic never reappears",
    edits: [{
      file: "server/metadata/state.ts",
      from: "const first = Math.max(this.deleted.get(topic) ?? 1, this.firstSegmentMin);",
      to: "const first = 1;",
    }],
    scenario: "recreations",
  },
  reusedPartition: {
    rule: "the partitions of a recreated topic never reuse segment numbers",
    edits: [{
      file: "server/metadata/topic_commands.ts",
      from: "last = Math.max(last, openSegmentOf(partition).number);",
      to: "last ||= openSegmentOf(partition).number;",
    }],
    scenario: "partitions",
  },
  batchesOvertake: {
    rule: "batches from one connection to one partition are appended in order",
    edits: [{
      file: PARTITION_QUEUE,
      from: "if (this.#inFlight === null) {",
      to: "if (this.#inFlight === null || batch.length > 0) {",
    }],
    scenario: "repetitions",
  },
  tailChosenAgain: {
    rule: "a recovery doesn't insist on a tail that it can't copy",
    edits: [{
      file: "server/replication/recovery/recovery.ts",
      from: "if (isQuorum(witnesses, segment)) {",
      to: "if (isCorrupt && isQuorum(witnesses, segment)) {",
    }, {
      file: "server/replication/recovery/recovery.ts",
      from: "? healthy\n",
      to: "? responses\n",
    }],
    scenario: "repetitions",
    test: { file: "tests/sim/lasting/lasting_faults_test.ts", filter: "longest tail" },
    seedsMax: 1,
  },
  producersForgotten: {
    rule: "the next leader has each producer's last batches",
    edits: [{
      file: "server/replication/leader/inherited.ts",
      from: "if (sealed === undefined || sealed.number >= segment ||",
      to: "if (sealed === undefined || sealed.number !== segment ||",
    }],
    scenario: "repetitions",
  },
  producersBeyondSeal: {
    rule: "producer state is derived from the log alone, up to the sealed length",
    edits: [{
      file: "server/replication/segment/bounded_log.ts",
      from: "this.length = length;",
      to: "this.length = source.endPosition;",
    }],
    scenario: "lateAppends",
  },
  repetitionNotCommitted: {
    rule: "a duplicate is acknowledged only after the original is committed",
    edits: [{
      file: "server/replication/leader/batch_appender.ts",
      from: "originals = writer.allCommitted()",
      to: "originals = Promise.resolve()",
    }],
    scenario: "repetitions",
  },
  commitRoutedOn: {
    rule: "a coordinator writes only to its own segment, and never forwards a rejected write",
    edits: [{
      file: SEGMENT_OWNER,
      from: "await led.appendKeyedMessages(entries);",
      to: `await led.appendKeyedMessages(entries).catch(async () => {
        const { sendToLeader } = await import("../../../controller/append/forward.ts");
        const { ValueBatches } = await import("../../../records/mod.ts");
        const { crc32cByTables: crc32c } = await import("../../../../storage/mod.ts");
        const { clock, routes, topic } = this.#deps;
        const batch = new ValueBatches({ clock, crc32c }).pack(entries, 0);
        await sendToLeader(routes, { partition: topic, batch, write: null, hasPuts: false }, () => undefined);
      });`,
    }],
    // A seal must reject a commit whose coordinator can then reach its successor. Random faults
    // rarely cause that.
    scenario: null,
    test: { file: "tests/sim/groups/committed_offsets_test.ts", filter: "isolated coordinator" },
  },
  commitNotDurable: {
    rule: "an offset commit is acknowledged only when it is as durable as a message",
    edits: [{
      file: SEGMENT_OWNER,
      from: "await led.appendKeyedMessages(entries);",
      to: "led.appendKeyedMessages(entries).catch(() => {});",
    }],
    scenario: "groups",
  },
  groupsNotLoaded: {
    rule: "a new coordinator loads the state that its predecessor persisted",
    edits: [{
      file: SEGMENT_OWNER,
      from: "if (!isContinued) {",
      to: "if (isContinued === null) {",
    }],
    scenario: "groups",
  },
  generationNotChecked: {
    rule: "no commit of an old generation is accepted",
    edits: [{
      file: "server/features/groups/classic_group.ts",
      from: `const member = this.#requireMember(request);
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "syncing") throw rebalancing();`,
      to: `const member = this.#members.mustFind(request);
    member.expiresMs = nowMs + member.sessionTimeoutMs;`,
    }],
    scenario: "groups",
  },
  assignmentNotDurable: {
    rule: "members get their assignments only when these are durable",
    edits: [{
      file: COORDINATOR,
      from: "const error = await this.#saveNow(entry, state).then(() => null, (reason) => reason);",
      to: `this.#saveNow(entry, state).catch(() => {});
        const error = await Promise.resolve(null);`,
    }],
    scenario: "groups",
  },
  oldCommitsRead: {
    rule: "a read on any node reflects all previously acknowledged commits",
    edits: [{
      file: "server/features/groups/offsets/committed_offsets.ts",
      from: "await this.refresh();\n    const found = new Map<string, CommittedGroupOffset>();",
      to:
        "this.refresh().catch(() => {});\n    const found = new Map<string, CommittedGroupOffset>();",
    }],
    scenario: "groups",
  },
  ...PLANTED_RAFT_BUGS,
  gapTakesNoOffsets: {
    rule: "each offset is in exactly one record",
    edits: [{
      file: "storage/common/record_batch.ts",
      from: "return this.isControl ? 0 : this.positions;",
      to: "return this.isControl || this.isBlank ? 0 : this.positions;",
    }],
    scenario: "gaps",
  },
  gapSentToKafka: {
    rule: "a gap record is never sent to a Kafka client",
    edits: [{
      file: "server/records/kafka_records.ts",
      from: "&& reader.start < reader.end) {",
      to: "&& reader.start <= reader.end) {",
    }, {
      file: "server/records/kafka_records.ts",
      from: "if (reader.isBlank && !isControlBatch(bytes, at)) {",
      to: "if (false) {",
    }],
    scenario: "gaps",
  },
  gapReadAgain: {
    rule: "a fetch that finds only a gap continues after it",
    edits: [{
      file: "server/controller/fetch/visible_batches.ts",
      from: "ABORTED_READS_MAX : isGap",
      to: "ABORTED_READS_MAX : false",
    }],
    scenario: "gaps",
  },
};
