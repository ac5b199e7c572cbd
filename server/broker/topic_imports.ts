/**
 * Imports topics while preserving message offsets, for `walrus restore --as`.
 *
 * The receiving node writes sealed segments for a topic that doesn't exist yet. Like compacted
 * segments, they contain record batches, and *gap records* for the offsets without messages. One
 * metadata command then creates the topic, so it appears atomically. Repair replicates the segments
 * to other nodes.
 *
 * ⛔ The names of an import's logs include a random number (the *generation*). So they never collide
 * with those of another import, or of a topic that a client creates concurrently.
 *
 * @module
 */

import {
  countRecords,
  type Crc32c,
  type Log,
  RecordBatchBuilder,
  RecordReader,
} from "../../storage/mod.ts";
import { retry, type Timer } from "../../world/mod.ts";
import {
  forEachConcurrently,
  OutcomeUnknownError,
  type Owned,
  RejectedError,
  TopicExistsError,
} from "../common/mod.ts";
import { addGap } from "../features/compaction/cleaner.ts";
import { LOG_OFFSETS_MAX } from "../features/compaction/plan.ts";
import { decodeBatchHeader, encodeGapMarker, isTimestamp, plainBatch } from "../records/mod.ts";
import { type CommandOf, isInternal, partitionName, segmentBytesOf } from "../metadata/mod.ts";
import { openSegmentLog, parseSegmentLogName, wallTimestampMs } from "../replication/mod.ts";
import type { NewTopic } from "./broker_types.ts";
import { ImportedConsumers, type PartitionConsumers } from "./imported_consumers.ts";
import type { GroupsFeature } from "../features/groups/feature.ts";
import type { TopicAdmin } from "./topic_admin.ts";
import type { NodeContext } from "../features/mod.ts";
import { type CallTable, FREE, onCluster, specText } from "../calls/mod.ts";

/**
 * Import generations range from this value to twice this value. Compaction generations start at 1.
 */
const GENERATION_MIN = 2 ** 30;
/** Maximum number of concurrent imports on a node. */
const IMPORTS_MAX = 16;
/** Maximum number of segments in an import. They must fit into one metadata command. */
const SEGMENTS_MAX = 25_000;
/**
 * The highest offset of an import. Offsets are exact up to 2^53, so 2^52 more messages can follow.
 */
const OFFSET_MAX = 2 ** 52;
/** Idle timeout of an import, in milliseconds. */
const IDLE_MS_MAX = 600_000;
const RETRY_MS = 500;
/**
 * An import skips at least this many topic epochs, and fewer than twice as many. A *topic epoch* is
 * a number that distinguishes topics that have had the same name.
 *
 * ⛔ The import commits its groups' offsets for its epoch before the topic exists. If the import
 * then fails, the next topic with that name must get another epoch, or those offsets would apply to
 * it (rule M11 in docs/internals/restore.md). A restore of the whole cluster skips more epochs.
 */
const SKIPPED_EPOCHS = 250;
/** Maximum number of groups whose offsets are committed concurrently. */
const COMMIT_LIMIT = { concurrency: 16 };

/** Dependencies of {@link TopicImports}. */
export interface TopicImportsDeps extends
  Pick<
    NodeContext,
    "clock" | "config" | "crc32c" | "metadata" | "nodeId" | "random" | "routes" | "store"
  > {
  readonly admin: Pick<TopicAdmin, "creation">;
  readonly groups: Pick<GroupsFeature, "importOffsets">;
}

/** Log records to import, without control records. Gap records and skipped offsets become gaps. */
export interface ImportedRecords {
  readonly partition: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** Whether the partition ends after these records. */
  readonly isEnd?: boolean;
}

interface Import {
  readonly creation: CommandOf<"createTopic">;
  readonly consumers: ImportedConsumers;
  readonly nodeEpoch: string;
  readonly partitions: { baseOffset: number; logs: { log: Log; timestampMsMax: number }[] }[];
  segmentCount: number;
  /** The partitions with a request in flight. */
  readonly appending: Set<number>;
  /** The idle timer, or `null` once `finish` has started. */
  timer: Timer | null;
}

/** Topic imports, which preserve the offsets of messages. */
export interface ImportApi {
  /** Starts an import and returns its id. @throws {TopicExistsError | RejectedError} */
  begin(topic: string, spec: NewTopic, options?: Owned): Promise<number>;
  /**
   * Appends records to a partition of the import `id`. The partition's log start offset becomes the
   * offset of its first message. If its records contain no message at all, it is created empty, at
   * the offset where they end. A failure aborts the import.
   *
   * @throws {RejectedError | DiskFullError}
   */
  append(id: number, records: ImportedRecords): Promise<void>;
  /**
   * Adds consumers of a partition, after all its records. A failure aborts the import.
   * @throws {RejectedError}
   */
  addConsumers(id: number, added: PartitionConsumers): Promise<void>;
  /** Syncs the imported logs and creates the topic. @throws {RejectedError} */
  finish(id: number): Promise<void>;
}

/**
 * Owns the node's imports in progress. The HTTP API drives them. The id of an import is its
 * generation.
 */
export class TopicImports implements ImportApi {
  readonly #deps: TopicImportsDeps;
  readonly #imports: Map<number, Import> = new Map();
  /** Names of the import logs that existed at startup. */
  readonly #leftoverLogs: string[];
  #isStopped = false;

  constructor(deps: TopicImportsDeps) {
    this.#deps = deps;
    this.#leftoverLogs = deps.store.list().map(({ name }) => name)
      .filter((name) => (parseSegmentLogName(name)?.generation ?? 0) >= GENERATION_MIN);
  }

  async begin(topic: string, spec: NewTopic, { owner = "" }: Owned = {}): Promise<number> {
    const { admin, clock, metadata, nodeId, random, routes } = this.#deps;
    await metadata.refresh();
    if (metadata.state.topics.has(topic) || isInternal(topic)) throw new TopicExistsError(topic);
    if (this.#imports.size >= IMPORTS_MAX) {
      throw new RejectedError(
        `node ${nodeId} has reached its limit of ${IMPORTS_MAX} concurrent imports: retry later, or use another node`,
      );
    }
    const creation = admin.creation(topic, {
      ...spec,
      owner,
      partitions: spec.partitions ?? 1,
      isImport: true,
    });
    const id = GENERATION_MIN + random.below(GENERATION_MIN);
    creation.firstSegment += SKIPPED_EPOCHS + id % SKIPPED_EPOCHS;
    this.#imports.set(id, {
      creation,
      consumers: new ImportedConsumers(creation, routes.memory.bytesOf("groups")),
      nodeEpoch: metadata.state.nodes.get(nodeId)?.nodeEpoch ?? "",
      partitions: creation.partitions.map(() => ({ baseOffset: 0, logs: [] })),
      segmentCount: 0,
      appending: new Set(),
      timer: clock.after(IDLE_MS_MAX, () => this.#delete(id)),
    });
    return id;
  }

  append(id: number, records: ImportedRecords): Promise<void> {
    return this.#continue(id, (session) => this.#append(id, session, records));
  }

  addConsumers(id: number, added: PartitionConsumers): Promise<void> {
    return this.#continue(id, ({ consumers, creation, partitions }) => {
      const partition = partitions[added.partition];
      if (partition === undefined) {
        throw new RejectedError(
          `imported topic ${creation.topic} has no partition ${added.partition}`,
        );
      }
      const { baseOffset: first, logs } = partition;
      const end = logs.reduce((sum, { log }) => sum + log.endOffset, first);
      consumers.add(added, { range: { first, end }, wallMs: wallTimestampMs(this.#deps.clock) });
    });
  }

  async #continue(id: number, step: (session: Import) => void | Promise<void>): Promise<void> {
    const session = this.#mustFind(id);
    session.timer!.cancel();
    session.timer = this.#deps.clock.after(IDLE_MS_MAX, () => this.#delete(id));
    try {
      await step(session);
    } catch (error) {
      await this.#delete(id);
      throw error;
    }
  }

  async #append(
    id: number,
    session: Import,
    { bytes, isEnd = false, offset, partition: index }: ImportedRecords,
  ): Promise<void> {
    const { creation } = session;
    const partition = session.partitions[index];
    const counts = countRecords(bytes);
    if (partition === undefined || counts === null) {
      throw new RejectedError(
        partition === undefined
          ? `imported topic ${creation.topic} has no partition ${index}`
          : `malformed log records at offset ${offset} of ${creation.topic}/${index}`,
      );
    }
    if (offset + counts.entryCount > OFFSET_MAX) {
      throw new RejectedError(`batches at offset ${offset} end above the limit of ${OFFSET_MAX}`);
    }
    // An empty request is a keepalive, and is allowed at any time.
    if ((counts.count > 0 || isEnd) && session.appending.has(index)) {
      throw new RejectedError(
        `the import of ${creation.topic}/${index} has a request in flight: wait for its response`,
      );
    }
    const { config, crc32c, store } = this.#deps;
    const { logs } = partition;
    const bytesMax = segmentBytesOf(creation, config.maxSegmentBytes);
    const logsLeft = SEGMENTS_MAX - session.segmentCount;
    const spans = splitIntoLogs(
      { bytes, isEnd, offset },
      { partition, bytesMax, crc32c, logsLeft },
    );
    for (const { isNewLog, records, timestampMsMax } of spans) {
      this.#mustFind(id); // the import may have been aborted during the last write
      if (isNewLog) {
        if (++session.segmentCount > SEGMENTS_MAX) throw tooManySegments();
        const name = partitionName(creation.topic, index);
        const segment = creation.firstSegment + logs.length;
        const target = { partition: name, segment, generation: id };
        logs.push({ log: openSegmentLog(store, target, creation.durability), timestampMsMax });
      }
      logs.at(-1)!.timestampMsMax = timestampMsMax;
      session.appending.add(index);
      await logs.at(-1)!.log.append(records);
      session.appending.delete(index);
    }
  }

  async finish(id: number): Promise<void> {
    const { clock, groups, metadata, nodeId: node } = this.#deps;
    const session = this.#mustFind(id);
    const { consumers, creation, nodeEpoch, partitions } = session;
    if (session.appending.size > 0) {
      throw new RejectedError(`import ${id} has a request in flight: wait for its response`);
    }
    session.timer!.cancel();
    session.timer = null;
    try {
      await Promise.all(partitions.flatMap(({ logs }) => logs.map(({ log }) => log.sync())));
      // ⛔ M11: a running group must find its offsets as soon as it sees the topic.
      await forEachConcurrently(
        consumers.groups,
        (group) => groups.importOffsets(...group),
        COMMIT_LIMIT,
      );
      const command: CommandOf<"importTopic"> = {
        ...creation,
        kind: "importTopic",
        generation: id,
        node,
        nodeEpoch,
        sealedMs: wallTimestampMs(clock),
        queues: [...consumers.queues.values()],
        imported: partitions.map(({ baseOffset, logs }, index) => ({
          baseOffset,
          ...consumers.positions.get(index) ?? { cursor: baseOffset, leaderEpoch: null },
          segments: logs.map(({ log, timestampMsMax }) => (
            { count: log.endOffset, bytes: log.payloadBytes, timestampMsMax }
          )),
        })),
      };
      // ⛔ Retry until the outcome is known. The logs may be deleted only if the command was
      // rejected.
      const delayMs = (error: unknown) => {
        if (error instanceof RejectedError) throw error;
        return RETRY_MS;
      };
      const isImported = await retry(async () => {
        if (this.#isStopped) return false;
        await metadata.propose(command);
        this.#imports.delete(id);
        return true;
      }, { clock, delayMs });
      if (isImported) return;
    } catch (error) {
      await this.#delete(id);
      throw error;
    }
    throw new OutcomeUnknownError(`node ${node} stopped: check whether ${creation.topic} exists`);
  }

  /**
   * Deletes the logs of imports that a restart interrupted. Call only after this node epoch is
   * registered.
   */
  async deleteLeftovers(): Promise<void> {
    await Promise.all(this.#leftoverLogs.splice(0).map((name) => this.#deleteUnlessUsed(name)));
  }

  stop(): void {
    this.#isStopped = true;
    for (const { timer } of this.#imports.values()) timer?.cancel();
  }

  #mustFind(id: number): Import {
    const session = this.#imports.get(id);
    if (session !== undefined && session.timer !== null) return session;
    throw new RejectedError(
      `import ${id} not found on node ${this.#deps.nodeId}: restart the import, and send all requests to one node`,
    );
  }

  async #delete(id: number): Promise<void> {
    const { partitions = [], timer } = this.#imports.get(id) ?? {};
    timer?.cancel();
    this.#imports.delete(id);
    const logs = partitions.flatMap(({ logs }) => logs);
    await Promise.all(logs.map(({ log }) => this.#deleteUnlessUsed(log.name)));
  }

  /** Deletes a log that no topic references. After a failure, the next start retries. */
  async #deleteUnlessUsed(name: string): Promise<void> {
    const { metadata, store } = this.#deps;
    const { generation, partition } = parseSegmentLogName(name)!;
    const current = metadata.state.partitions.get(partition)?.compaction.generation ?? 0;
    if (current < generation! && store.get(name)) await store.delete(name).catch(() => {});
  }
}

/** Records for one log of an import. */
interface LogSpan {
  readonly isNewLog: boolean;
  readonly records: RecordBatchBuilder;
  timestampMsMax: number;
}

/**
 * Splits the records of an import request into one piece per log: first for the partition's last
 * log, if that has room, and then for new logs. Offsets without messages become *gap records*. A
 * log covers at most {@link LOG_OFFSETS_MAX} offsets, so a long gap spans several logs. The
 * partition's first message sets its `baseOffset`.
 *
 * @param options.bytesMax Payload size at which the next request starts a new log.
 * @param options.logsLeft Number of logs that the import can still create.
 * @throws {RejectedError}
 */
function* splitIntoLogs(
  { bytes, isEnd, offset }: Omit<ImportedRecords, "partition">,
  { bytesMax, crc32c, logsLeft, partition }: {
    partition: Import["partitions"][number];
    bytesMax: number;
    crc32c: Crc32c;
    logsLeft: number;
  },
): Generator<LogSpan> {
  const newSpan = () => ({ isNewLog: true, records: new RecordBatchBuilder(), timestampMsMax: -1 });
  const { logs } = partition;
  const last = logs.at(-1);
  const hasCapacity = last !== undefined && last.log.payloadBytes < bytesMax;
  let span: LogSpan = hasCapacity
    ? { ...newSpan(), isNewLog: false, timestampMsMax: last.timestampMsMax }
    : newSpan();
  // A partition without messages can start at any offset.
  let isEmpty = last === undefined;
  let end = logs.reduce((sum, { log }) => sum + log.endOffset, isEmpty ? 0 : partition.baseOffset);
  let logStart = hasCapacity ? end - last.log.endOffset : end;
  /** Adds the gap before a record of `count` offsets. */
  function* skipTo(offset: number, count: number): Generator<LogSpan> {
    if (offset - end > logsLeft * LOG_OFFSETS_MAX) throw tooManySegments();
    while (offset + count > logStart + LOG_OFFSETS_MAX) {
      const logEnd = Math.min(offset, logStart + LOG_OFFSETS_MAX);
      addGap(span.records, { gap: logEnd - end, timestampMs: span.timestampMsMax });
      if (span.records.count > 0) yield span;
      span = newSpan();
      logStart = logEnd;
      end = logEnd;
    }
    addGap(span.records, { gap: offset - end, timestampMs: span.timestampMsMax });
  }
  for (const reader = new RecordReader(bytes); reader.next(); offset += reader.offsets) {
    if (reader.isBlank) continue;
    const header = decodeBatchHeader(reader.payload());
    const isValid = reader.isBatch && header.lastOffsetDelta + 1 === reader.offsets &&
      header.lengthBytes === reader.end - reader.start && !header.isControl &&
      isTimestamp(header.maxTimestampMs);
    if (!isValid) throw new RejectedError(`invalid record batch at offset ${offset}`);
    if (offset < end) {
      throw new RejectedError(
        `the record batch at offset ${offset} overlaps earlier records, which end at offset ${end}`,
      );
    }
    if (isEmpty) {
      logStart = offset;
      end = offset;
      partition.baseOffset = offset;
    }
    isEmpty = false;
    yield* skipTo(offset, reader.offsets);
    const timestampMs = Math.max(span.timestampMsMax, header.maxTimestampMs);
    span.timestampMsMax = timestampMs;
    const place = { messages: reader.offsets, timestampMs };
    span.records.addBatch(plainBatch(reader.payload(), crc32c), place);
    end = offset + reader.offsets;
  }
  if (isEnd && !isEmpty && end < offset) {
    // ⛔ The source partition ends with offsets that have no messages. Keep these offsets. Otherwise
    // new messages would reuse them, and a consumer that is already past them would skip those
    // messages (rule M11 in docs/internals/restore.md). The last offset gets a control batch,
    // because a consumer advances only when it receives a batch.
    yield* skipTo(offset - 1, 1);
    const timestampMs = span.timestampMsMax;
    const marker = encodeGapMarker({ timestampMs, crc32c });
    span.records.addBatch(marker, { messages: 1, isBlank: true, timestampMs });
  }
  if (isEmpty) partition.baseOffset = offset;
  else if (span.records.count > 0) yield span;
}

function tooManySegments(): RejectedError {
  return new RejectedError(
    `import exceeds the limit of ${SEGMENTS_MAX} segments of up to ${LOG_OFFSETS_MAX} offsets: ` +
      `increase segment.bytes, or reduce the offset gaps`,
  );
}

/** Only superusers import, because the batches bypass the validation and quotas of producers. */
export const IMPORT_CALLS: CallTable<ImportApi> = {
  begin: {
    async run({ acls, api }, name, spec) {
      acls.cluster("alter");
      return await api.begin(name, spec, acls.owned({}));
    },
    audit: (name, spec) => ["import topic", name, specText(spec)],
  },
  append: { needs: onCluster("alter"), cost: FREE },
  addConsumers: { needs: onCluster("alter"), cost: FREE },
  finish: { needs: onCluster("alter") },
};
