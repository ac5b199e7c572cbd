/**
 * Read-only backup commands: `restore --dry-run`, `dump --bucket` and `verify --bucket`.
 *
 * @module
 */

import { parsePartitionName } from "../../server/metadata/mod.ts";
import {
  bytesOf,
  type CommittedRecords,
  expectedBatchesOf,
  findMissing,
  type Hole,
  holesOf,
  isoText,
  type PlannedPartition,
  readCommitted,
  type RestorePlan,
  wantedOf,
} from "../../server/features/backup/restore/mod.ts";
import { EXIT } from "../common/mod.ts";
import { RecordPrinter } from "../inspect/dump.ts";
import { alignedTable } from "../shell/table.ts";
import type { FormatFlags } from "../shell/message_format.ts";
import type { BackupFlags, RestoreDeps, RestoreFlags } from "./types.ts";
import {
  describeLosses,
  restorePointLine,
  suggestRestorePoint,
  warningsOf,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "../common/progress.ts";
import { bytesText, counted, grouped } from "../../world/units.ts";

/**
 * Prints what a restore would recover, and returns the exit code. Reads only object listings and
 * indexes.
 */
export function describeBackup(flags: RestoreFlags, deps: RestoreDeps): Promise<number> {
  return withPlan(flags, deps, async (plan) => {
    const { backup: { restorePoints }, coordinator, partitions, state } = plan;
    const topics = [...Map.groupBy(partitions, ({ info }) => info.topic.name)].map(
      ([name, all]) => {
        const sum = (of: (planned: PlannedPartition) => number) =>
          all.map(of).reduce((a, b) => a + b);
        const offsets = sum((
          { endOffset: end, info: { deleteRecordsOffset, segments: [first] } },
        ) => Math.max(0, end - Math.max(first?.baseOffset ?? end, deleteRecordsOffset)));
        return { name, partitionCount: all.length, offsetCount: offsets, bytes: sum(bytesOf) };
      },
    ).sort((a, b) => a.name < b.name ? -1 : 1);
    const losses = describeLosses(plan, await findMissing(plan), { isPartial: true });
    const exitCode = losses.length > 0 ? EXIT.failure : EXIT.ok;
    if (flags.json) {
      const times = restorePoints.map(({ timeMs }) => isoText(timeMs));
      deps.output.out(`${JSON.stringify({ topics, restorePoints: times })}\n`);
      deps.output.error([restorePointLine(plan), ...warningsOf(plan), ...losses].join(""));
      return exitCode;
    }
    const rows = topics.map((
      { bytes, name, offsetCount, partitionCount },
    ) => [name, grouped(partitionCount), grouped(offsetCount), bytesText(bytes)]);
    const head = ["topic", "partitions", "offsets", "size"];
    deps.output.out([
      restorePointLine(plan),
      ...alignedTable(head, rows, { columns: deps.output.columns, right: head.slice(1) }).map((
        line,
      ) => `${line}\n`),
      `${counted(coordinator.groupCount, "group")}, ${counted(state.queues.byId.size, "queue")}, `,
      `${counted(state.users.byName.size, "user")}\n`,
      `${counted(restorePoints.length, "restore point")} available for --at, `,
      `from ${isoText(restorePoints[0]!.timeMs)} to ${isoText(restorePoints.at(-1)!.timeMs)}\n`,
      ...warningsOf(plan),
    ].join(""));
    deps.output.out(losses.join(""));
    if (losses.length > 0) deps.output.out(await suggestRestorePoint(plan, flags.topic));
    return exitCode;
  });
}

/** Reads all records of a restore point and verifies their checksums. Returns the exit code. */
export function verifyBackup(
  flags: BackupFlags & { json?: boolean },
  deps: RestoreDeps,
): Promise<number> {
  const { output } = deps;
  return withPlan(flags, deps, async (plan) => {
    const { backup: { clusterId }, bytes, lostOffsetsSegments, restorePoint, records } = plan;
    const holes: Hole[] = [];
    let bytesRead = 0;
    await withProgress({ output, totalBytes: bytes }, async (onProgress) => {
      for await (const batch of expectedBatchesOf(plan)) {
        await records.read(batch, ({ end, segment }, { count }) => {
          bytesRead += segment.bytes! * count / end;
          onProgress(bytesRead);
        });
        for (const hole of holesOf(batch.filter(({ end, position }) => position < end))) {
          holes.push(hole);
        }
      }
    });
    const losses = describeLosses(plan, holes, { isPartial: true });
    const corruptObjects = [...records.lostObjects];
    const time = isoText(restorePoint.timeMs);
    const report = { clusterId, time, bytes, holes, lostOffsetsSegments, corruptObjects };
    const lines = [
      restorePointLine(plan),
      ...warningsOf(plan),
      ...corruptObjects.map((name) => `NOTE ${name} is corrupt or missing\n`),
      ...losses.length > 0 ? losses : ["No problems found: all data is readable.\n"],
    ];
    output.out(flags.json ? `${JSON.stringify(report, null, 2)}\n` : lines.join(""));
    if (losses.length > 0 && !flags.json) output.out(await suggestRestorePoint(plan));
    return losses.length > 0 ? EXIT.failure : EXIT.ok;
  });
}

/**
 * Prints the committed messages of a topic or partition. Returns the same exit codes as `runDump`.
 */
export function dumpBackup(
  name: string,
  flags: BackupFlags & FormatFlags,
  deps: RestoreDeps,
): Promise<number> {
  const { index, topic } = parsePartitionName(name);
  const { output } = deps;
  return withPlan({ ...flags, topic }, deps, async (plan) => {
    const printer = new RecordPrinter(output, flags);
    printer.partitionCount = plan.partitions.length;
    const partitions = plan.partitions.filter(({ info }) => name === topic || info.index === index);
    const totalBytes = partitions.reduce((sum, each) => sum + bytesOf(each), 0);
    const holes = await withProgress(
      { output, totalBytes, isSilent: printer.isSilent },
      (onProgress) =>
        readPartitions(
          { ...plan, partitions },
          {
            onProgress,
            take: ({ info }, records) =>
              printer.printRecords(records, { partition: info.index, hasOffsets: true }),
          },
        ),
    );
    printer.flush();
    const { count, unreadable } = printer;
    const losses = describeLosses(plan, holes);
    if (unreadable > 0) {
      losses.push(`${unreadable} more messages are in batches that can't be decompressed\n`);
    }
    const summary = `${count} messages as of ${isoText(plan.restorePoint.timeMs)}\n`;
    output.error([summary, ...warningsOf(plan), ...losses].join(""));
    return losses.length > 0 ? EXIT.failure : count === 0 ? EXIT.empty : EXIT.ok;
  });
}

/**
 * Reads the committed messages of each partition in order. Returns the offset ranges missing from
 * the backup.
 */
export async function readPartitions(
  plan: RestorePlan,
  { onProgress, take }: {
    take: (planned: PlannedPartition, records: CommittedRecords) => void | Promise<void>;
    onProgress?: (bytes: number) => void;
  },
): Promise<Hole[]> {
  const holes: Hole[] = [];
  let bytesRead = 0;
  for (const planned of plan.partitions) {
    const { endOffset, info: { deleteRecordsOffset, name: partition, segments } } = planned;
    const start = segments[0]?.baseOffset ?? endOffset;
    const bytes = bytesOf(planned);
    let end = start;
    const skipTo = (offset: number) => {
      if (offset > Math.max(end, deleteRecordsOffset)) {
        holes.push({ partition, firstOffset: end, endOffset: offset });
      }
    };
    await readCommitted(
      plan,
      { segments: wantedOf(planned), deleteRecordsOffset },
      async (records) => {
        skipTo(records.firstOffset);
        end = records.firstOffset + records.count;
        await take(planned, records);
        onProgress?.(bytesRead + bytes * (end - start) / (endOffset - start));
      },
    );
    skipTo(endOffset);
    bytesRead += bytes;
  }
  return holes;
}
