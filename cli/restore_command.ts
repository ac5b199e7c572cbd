/**
 * The commands that read a backup: `walrus restore`, and `dump` and `verify` with `--from`. This file has the flags.
 * `restore_into_directory.ts` makes a data directory, `restore_into_cluster.ts` a topic in a running cluster, and `backup_inspection.ts` only reads.
 * Uses `server/features/backup/restore/`.
 *
 * @module
 */

import { Command, InvalidArgumentError, Option } from "commander";
import { NODE_ID_MAX } from "../server/common/config.ts";
import type { Address } from "../world/mod.ts";
import {
  type AccessFlags,
  addAccessOptions,
  addressOption,
  bucketUrl,
  integerBetween,
  type Output,
  parseTime,
  TIME_FORMS,
  UsageError,
} from "./common/mod.ts";
import type { WorkerSource } from "./workers.ts";

/** Which moment of which backup. */
export interface BackupFlags {
  from: string;
  cluster?: string;
  /** Milliseconds since 1970. */
  at?: number;
}

/** Flags of `walrus restore`. */
export interface RestoreFlags extends BackupFlags, AccessFlags {
  nodeId: number;
  dryRun?: boolean;
  download?: "all" | "needed";
  topic?: string;
  as?: string;
  addr: Address[];
}

/** What these commands work with. */
export interface RestoreParts {
  output: Output;
  worker?: WorkerSource | undefined;
}

/** Adds the flags of {@link BackupFlags}. */
export function addBackupOptions(command: Command, from: string): Command {
  return command
    .option("--from <url>", from, bucketUrl)
    .option("--at <time>", "as it was then (default: the newest moment)", time)
    .option("--cluster <id>", "which one, if the bucket has several");
}

/** Whether `dump` or `verify` is to read a backup. @throws {UsageError} if it has flags for a directory, too. */
export function namesBackup<Flags extends Partial<BackupFlags>>(
  flags: Flags,
  command: Command,
): flags is Flags & BackupFlags {
  const isGiven = (name: string) => command.getOptionValueSource(name) === "cli";
  if (flags.from === undefined && (isGiven("at") || isGiven("cluster"))) {
    throw new UsageError("--at and --cluster need --from <url>: only a backup has moments.");
  }
  if (flags.from !== undefined && (isGiven("dataDir") || isGiven("segments"))) {
    throw new UsageError("--from reads a backup: leave --data-dir and --segments out.");
  }
  return flags.from !== undefined;
}

/** Makes `walrus restore`. */
export function makeRestoreCommand(
  parts: RestoreParts & { onExitCode: (code: number) => void },
): Command {
  const command = addBackupOptions(new Command("restore"), "the nodes' --bucket")
    .option("--dry-run", "only say what is there, and up to when")
    .option("--data-dir <path>", "an empty directory (default: ./data)")
    .option("--node-id <n>", "the node that will use it", integerBetween(1, NODE_ID_MAX), 1)
    .addOption(
      new Option("--download <what>", "needed: old segments stay in the bucket").choices([
        "all",
        "needed",
      ]),
    )
    .option("--topic <name>", "only this topic")
    .option("--as <name>", "write it into a running cluster, as this new topic")
    .addOption(addressOption("with --as: nodes to ask"))
    .addHelpText("after", HELP);
  return addAccessOptions(command).action(async (flags: RestoreFlags) => {
    if (flags.from === undefined) {
      throw new UsageError("walrus restore needs --from <url>: what the nodes had as --bucket.");
    }
    if (flags.as !== undefined && flags.topic === undefined) {
      throw new UsageError("--as needs --topic <name>: the topic in the backup.");
    }
    if (flags.as === undefined && command.getOptionValueSource("addr") === "cli") {
      throw new UsageError("--addr needs --topic <name> --as <new name>.");
    }
    if (flags.topic !== undefined && !flags.as && !flags.dryRun && flags.dataDir === undefined) {
      throw new UsageError(
        "--topic needs --as <new name> for a running cluster, or --data-dir <path> for a new one.",
      );
    }
    const run = flags.dryRun
      ? (await import("./backup_inspection.ts")).describeBackup
      : flags.as === undefined
      ? (await import("./restore_into_directory.ts")).restoreIntoDirectory
      : (await import("./restore_into_cluster.ts")).restoreIntoCluster;
    parts.onExitCode(await run(flags, parts));
  });
}

/** A time with a zone may be after this machine's: the bucket has its own clock. */
function time(text: string): number {
  const ms = parseTime(text, /\dT.*(Z|[+-]\d\d:\d\d)$/.test(text) ? Infinity : Date.now());
  if (ms !== null) return ms;
  throw new InvalidArgumentError(
    `It must be in the past, like ${TIME_FORMS}. Without a Z, it is local time.`,
  );
}

const HELP = `
The directory becomes the first node of a new cluster. The others join it with
empty disks. After an interruption, run the same command again. Without
--download, it downloads all if that is at most 16 GB and the disk has the room.

Exit codes: 0 all is back, 1 it has failed, or the backup lacks something.

Examples:
  walrus restore --from s3://backups/prod --dry-run
  walrus restore --from s3://backups/prod --data-dir data/1 --node-id 1
  walrus restore --from s3://backups/prod --at 1d --topic logs --as old-logs`;
