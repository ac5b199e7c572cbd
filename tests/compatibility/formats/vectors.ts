/**
 * Fixed inputs for the encoders whose samples can't be generated, and for names and hashes that are
 * stored.
 *
 * Each release stores the outputs, so don't change an input. Add another vector instead.
 *
 * @module
 */

import { partitionOfKey } from "../../../client/mod.ts";
import { DurableRaftLog } from "../../../raft/durable_log.ts";
import { ERRORS } from "../../../server/common/errors.ts";
import { RpcCode } from "../../../server/common/call_errors.ts";
import { writeVarint } from "../../../server/common/varint.ts";
import { BLOCK_BYTES, DataObjectWriter } from "../../../server/features/backup/data_object.ts";
import { encodeManifest } from "../../../server/features/backup/manifest.ts";
import * as names from "../../../server/features/backup/names.ts";
import {
  encodeRestorePoint,
  encodeSnapshotObject,
} from "../../../server/features/backup/restore_point.ts";
import * as offsets from "../../../server/features/groups/offsets/offset_record.ts";
import { PartsWriter } from "../../../server/features/queues/delay_list_part.ts";
import { defaultDeadLetterTopicOf } from "../../../server/metadata/queues/dead_letter_topics.ts";
import { offloadedSegment } from "../../../server/metadata/mod.ts";
import { encodeMarker } from "../../../server/records/marker.ts";
import {
  Fences,
  markerLogNames,
  powerLossLogName,
} from "../../../server/replication/follower/fences.ts";
import * as control from "../../../server/replication/segment/control_record.ts";
import { ProducerTable } from "../../../server/replication/segment/producer_table.ts";
import { logNameOf, replacementLogName } from "../../../server/replication/segment/segment_name.ts";
import { jsonWithBigints } from "../../../server/rpc/codecs.ts";
import { encodeFrame, FrameKind } from "../../../server/rpc/frame.ts";
import { RejectionCode } from "../../../server/rpc/handshake.ts";
import { ClaimKind } from "../../../server/rpc/proof.ts";
import { batchOf } from "../../../storage/common/mod.ts";
import { DATA_RECORD_BYTES, writeDataRecord } from "../../../storage/layout/catalog_record.ts";
import { CHECKPOINT_NAMES, encodeCheckpoint } from "../../../storage/layout/checkpoint.ts";
import { coldFileNames, encodeColdRecord } from "../../../storage/layout/cold_record.ts";
import { COMMIT_RECORD_NAMES, encodeCommitRecord } from "../../../storage/layout/commit_record.ts";
import { encodeFileFooter } from "../../../storage/layout/file_footer.ts";
import { frameBytes, sealFrame } from "../../../storage/layout/frame.ts";
import { crc32cByTables as crc, openLogStore, type RecoveryReport } from "../../../storage/mod.ts";
import { ByteWriter, silentLogger } from "../../../world/mod.ts";
import { LIGHT_STORAGE } from "../../sim/shape.ts";
import { SeededRandom, SimClock, SimDrive } from "../../sim/world/mod.ts";
import { plainOf } from "../differences.ts";
import { recordSessions } from "./sessions.ts";

const BYTES = Uint8Array.of(1, 2, 3);
const UUID = "00112233-4455-6677-8899-aabbccddeeff";
const SHA256 = "0123456789abcdef".repeat(4);
const LARGE = 2 ** 40 + 1;
const SEGMENT = { partition: "t", topicEpoch: 1, segment: 2, baseOffset: 3, generation: 4 };
const STORE = {
  sequence: 1,
  storeId: UUID,
  salt: 2,
  journalEpoch: 3,
  nextGeneration: 4,
  nextLogId: 5,
  isClean: true,
  bootId: "boot",
  durability: { ms: 6 },
  logs: [],
  coldList: { generation: 7, lengthBytes: 8, records: 9, live: BYTES },
};

/** Returns the bytes that a function writes. */
export function written(write: (out: ByteWriter) => unknown): Uint8Array {
  const out = new ByteWriter();
  write(out);
  return out.view;
}

/**
 * Returns what this build writes at a metadata version. Pass `format` to each encoder that depends
 * on it.
 */
export async function vectorsAt(format: number): Promise<unknown> {
  return plainOf({
    disk: { ...files(), ...committedEnds(), logs: await internalLogs() },
    records: records(),
    bucket: { ...objects(), names: objectNames() },
    nodes: {
      sessions: await recordSessions(format),
      frame: encodeFrame({ kind: FrameKind.request, method: 0x020304, callId: 0x05060708 }, BYTES),
      bigint: jsonWithBigints().encode([1n]),
      codes: { ClaimKind, FrameKind, RejectionCode, RpcCode },
      errors: Object.fromEntries(ERRORS.map(({ code, number }) => [code, number])),
    },
  });
}

function files() {
  const key = { crc, salt: 1, generation: 2 };
  const counts = { logId: 3, count: 5, entryCount: 4 };
  const dataRecord = new Uint8Array(DATA_RECORD_BYTES);
  writeDataRecord(new DataView(dataRecord.buffer), 0, {
    ...counts,
    position: LARGE,
    offset: 6,
    extentsSyncedPosition: 7,
  });
  return {
    dataRecord,
    frames: [true, false].map((isContinued) => {
      const bytes = new Uint8Array(frameBytes(9));
      const header = {
        ...counts,
        bodyBytes: 9,
        isContinued,
        hasBatches: !isContinued,
        journalEpoch: 6,
        generation: 7,
        unsyncedPositions: LARGE,
        firstPosition: 3 * LARGE,
        firstOffset: 2 * LARGE,
      };
      sealFrame({ bytes, view: new DataView(bytes.buffer) }, 0, { header, key });
      return bytes;
    }),
    checkpoint: encodeCheckpoint(STORE, crc),
    coldRecord: written((out) =>
      encodeColdRecord(out, { key, ordinal: 3, writeBody: () => out.raw(BYTES) })
    ),
    footer: encodeFileFooter({ number: 1, storeId: UUID }),
    fileNames: [...CHECKPOINT_NAMES, ...coldFileNames(1)],
    logNames: [
      logNameOf(SEGMENT),
      replacementLogName(SEGMENT),
      powerLossLogName("each"),
      powerLossLogName("none"),
    ],
  };
}

function committedEnds() {
  const point = { position: LARGE, offset: 1, payload: 2 };
  const syncedEnd = { logId: 3, generation: 4, usedBytes: 5, end: point, isSynced: true };
  const log = {
    id: 3,
    name: "log",
    durability: null,
    isUncertain: false,
    start: point,
    knownEnd: point,
    syncedEnd,
    extents: [],
    damage: [],
  };
  const record = {
    journalEpoch: 6,
    sequence: 7,
    checkpointSequence: 8,
    mayLag: true,
    isPartial: false,
    journalWrittenPosition: 10,
    journalSyncedPosition: 9,
    logs: [syncedEnd],
  };
  return {
    checkpointWithEnds: encodeCheckpoint({ ...STORE, logs: [log] }, crc),
    commitRecord: written((out) => encodeCommitRecord(record, { key: { crc, salt: 1 }, out })),
    commitRecordNames: COMMIT_RECORD_NAMES,
    unprovenLogNames: markerLogNames({ areEndsProven: false } as RecoveryReport),
  };
}

/** Returns the records of a Raft log and of a log of fences, by log name. */
function internalLogs() {
  const clock = new SimClock();
  const random = new SeededRandom("logs");
  const world = {
    clock,
    random,
    disk: new SimDrive({ clock, random }).mount(),
    logger: silentLogger,
  };
  const write = async () => {
    const store = await openLogStore(world, { limits: LIGHT_STORAGE });
    const fences = await Fences.open(store);
    await fences.add({ partition: "t", segment: 2 });
    const { log } = await DurableRaftLog.open(store, world);
    await log.persist({
      snapshot: null,
      hardState: { term: 2, vote: 3, committed: 0 },
      entries: [{ kind: "command", index: 1, term: 2, data: BYTES }],
    });
    const logs: Record<string, string> = {};
    const readLogs = async () => {
      for (const each of store.list()) {
        logs[each.name] = (await each.read(0, { maxBytes: 1000 })).bytes.toHex();
      }
    };
    await readLogs();
    await fences.renew(
      [{ partition: "t", segment: 3 }, { partition: "t", segment: 4, isOnlyUnproven: true }],
      () => false,
    );
    await readLogs();
    return logs;
  };
  return clock.settle(write());
}

function records() {
  const transactions = { firstUnstableOffset: 6, abortedFrom: 7, abortsAt: 8 };
  const before = { cursor: 1, tableAt: 2, queuesAt: 3, listsFrom: 4, extraBytes: 5, transactions };
  const producer = { producerId: 9n, producerEpoch: 10, transaction: 11n << 40n | 12n };
  const commit = {
    groupId: "g",
    partition: { name: "t", topicEpoch: 1 },
    offset: 2,
    commitMetadata: null,
  };
  const commitMetadata = { leaderEpoch: 3, committedMs: 4, metadata: "m" };
  const delays = new PartsWriter(1000);
  for (const first of [1, 300]) {
    delays.add({ first, end: first + 2, attempts: 4, dateMs: LARGE + first });
  }
  delays.endPart();
  return {
    framing: [batchOf(BYTES).bytes, batchOf(BYTES, "control").bytes],
    varint: written((out) => writeVarint(out, LARGE)),
    cursor: [control.NO_CONTROL, before].map((each) => control.encodeMove(each, 9)),
    producers: control.encodeTable(before, { table: new ProducerTable(), position: 9, nowMs: 0 }),
    steps: [true, false].map((isBegin) =>
      control.encodeStep(before, { step: { ...producer, isBegin, aborts: null }, transactions })
    ),
    markers: [true, false].map((isCommit) =>
      encodeMarker(
        { ...producer, isCommit },
        { offset: 1, timestampMs: 2, leaderEpoch: 3, crc32c: crc },
      )
    ),
    queues: [true, false].map((isChange) =>
      control.encodeQueuesRecords(before, {
        isChange,
        listsFrom: 9,
        parts: delays.parts,
        position: 10,
        queues: BYTES,
      })
    ),
    offsetKeys: [
      offsets.encodeOffsetKey(commit),
      offsets.encodeIdKey("id"),
      offsets.encodeChangeKey("id", 1),
    ],
    offsetValues: [{}, { commitMetadata }, { commitMetadata, storedAt: 5 }].map((more) =>
      offsets.encodeOffsetValue({ ...commit, ...more }, "owner")
    ),
    deadLetterTopics: ["q", "a b", "q".repeat(300)].map((name) =>
      defaultDeadLetterTopicOf({ name, topic: "t" })
    ),
    partitionOfKey: partitionOfKey(BYTES, 99_991),
  };
}

function objects() {
  const sizes = { count: 5, length: 6, timestampMsMax: 7 };
  const first = { segment: 1, position: 300, offset: 2 };
  const second = { segment: 3, position: 5, offset: 4 };
  const partition = {
    name: "t",
    topicEpoch: 6,
    first,
    second,
    bytes: 7,
    firstSegment: 8,
    isUnresponsive: false,
  };
  return {
    blockBytes: BLOCK_BYTES,
    data: [{ ...SEGMENT, ...sizes }, null].map((header) => {
      const writer = new DataObjectWriter(header, crc);
      writer.add({ ...batchOf(BYTES), firstPosition: 9, firstOffset: 8 });
      if (header === null) writer.endChunk(SEGMENT);
      return [writer.start, writer.end(), writer.sha256];
    }),
    manifest: encodeManifest([
      offloadedSegment({
        ...SEGMENT,
        ...sizes,
        number: 1,
        leader: 2,
        bytes: 9,
        sealedMs: 10,
        abortedFrom: 11,
        sha256: SHA256,
      }, "prefix"),
    ]),
    restorePoint: encodeRestorePoint({
      timeMs: 1,
      startMs: 2,
      snapshotIndex: 3,
      indexBefore: 4,
      indexAfter: 5,
      commands: [{ index: 6, bytes: BYTES }],
      tails: ["tail"],
      partitions: [partition, { ...partition, name: "u", first: second, isUnresponsive: true }],
    }),
    snapshot: encodeSnapshotObject(BYTES),
  };
}

function objectNames() {
  const origin = { timeMs: LARGE, writer: "n1-ab", sequence: 5 };
  return [
    names.clusterObjectName("p"),
    names.claimObjectName("p", { number: 1, token: "token" }),
    names.closedObjectName("p"),
    names.probeObjectName("p", { id: 1, nodeEpoch: UUID }),
    ...["t", ".t", "$offsets"].map((partition) =>
      names.segmentObjectName("p", { ...SEGMENT, partition })
    ),
    names.manifestObjectName("p", { ...SEGMENT, sequence: 5, sha256: SHA256 }),
    names.chunkObjectName("p", { ...SEGMENT, from: 5, to: 6 }),
    names.reducedTailName(names.sharedTailName("p", { ...origin, kind: "days" }), 6),
    names.snapshotObjectName("p", 1),
    names.restorePointObjectName("p", {
      ...origin,
      indexBefore: 2,
      snapshotIndex: 1,
      isWhole: false,
    }),
    names.sweepObjectName("p", LARGE),
  ];
}
