/**
 * Flags of the commands that read a backup: `walrus restore`, and `dump` and `verify` with
 * `--bucket`. `restore_into_directory.ts` creates a data directory, `restore_into_cluster.ts`
 * imports a topic into a running cluster, and `backup_inspection.ts` has the read-only commands.
 * They use `server/features/backup/restore/`.
 *
 * @module
 */

import { Command, InvalidArgumentError, Option } from "commander";
import { NODE_ID_MAX } from "../../server/common/config.ts";
import {
  addAccessOptions,
  addressOption,
  bucketUrl,
  integerBetween,
  parseTime,
  TIME_FORMS,
  UsageError,
} from "../common/mod.ts";
import type { BackupFlags, RestoreDeps, RestoreFlags } from "./types.ts";

/** Adds the flags of {@link BackupFlags}. */
export function addBackupOptions(command: Command, description: string): Command {
  return command
    .option("--bucket <url>", description, bucketUrl)
    .option("--at <time>", "time of the restore point (default: latest)", time)
    .option("--cluster <id>", "cluster id, if the bucket holds several clusters");
}

/**
 * Returns whether `dump` or `verify` should read a backup.
 * @throws {UsageError} if the flags conflict.
 */
export function selectsBackup<Flags extends Partial<BackupFlags>>(
  flags: Flags,
  command: Command,
): flags is Flags & BackupFlags {
  const isSpecified = (name: string) => command.getOptionValueSource(name) === "cli";
  if (flags.bucket === undefined && (isSpecified("at") || isSpecified("cluster"))) {
    throw new UsageError("--at and --cluster require --bucket <url>: they select a restore point.");
  }
  if (flags.bucket !== undefined && (isSpecified("dataDir") || isSpecified("segments"))) {
    throw new UsageError("--bucket can't be used with --data-dir or --segments.");
  }
  return flags.bucket !== undefined;
}

/** Creates the `restore` command. */
export function makeRestoreCommand(
  deps: RestoreDeps & { onExitCode: (code: number) => void },
): Command {
  const command = addBackupOptions(
    new Command("restore"),
    "backup location, as on the original nodes",
  )
    .addOption(
      new Option(
        "--from-dir <path>",
        "restore from a stopped node's data directory instead; repeat it for each survivor",
      )
        .argParser((path, paths: string[] | undefined) => [...paths ?? [], path])
        .conflicts(["bucket", "at", "cluster", "json", "download", "topic", "as", "consumers"]),
    )
    .option("--yes", "with --from-dir, don't ask for confirmation")
    .option("--allow-anonymous", "accept a cluster without logins")
    .option("--dry-run", "only show what would be restored")
    .option("--json", "with --dry-run, print JSON")
    .option(
      "--data-dir <path>",
      "empty target directory (default: ./data, or the first --from-dir in place)",
    )
    .option("--node-id <n>", "id of the restored node", integerBetween(1, NODE_ID_MAX), 1)
    .addOption(
      new Option("--download <mode>", "needed: leave old segments in the bucket").choices([
        "all",
        "needed",
      ]),
    )
    .option("--topic <name>", "restore only this topic")
    .option("--as <name>", "import the topic into a running cluster with this name")
    .option(
      "--consumers",
      "with --as, also restore committed offsets and queues (default if the name is unchanged)",
    )
    .option("--no-consumers", "with --as, restore only the messages")
    .addOption(addressOption("nodes to connect to, with --as"))
    .addHelpText("after", HELP);
  return addAccessOptions(command).action(async (flags: RestoreFlags) => {
    if (flags.fromDir !== undefined) {
      const { restoreFromDirectory } = await import("./restore_from_directory.ts");
      const isSpecified = (name: string) => command.getOptionValueSource(name) === "cli";
      const target = {
        nodeId: isSpecified("nodeId") ? flags.nodeId : undefined,
        dataDir: isSpecified("dataDir") ? flags.dataDir : undefined,
      };
      return deps.onExitCode(
        await restoreFromDirectory({ ...flags, ...target, fromDirs: flags.fromDir }, deps.output),
      );
    }
    if (flags.bucket === undefined) {
      throw new UsageError(
        "walrus restore requires --bucket <url>, as on the original nodes, or --from-dir <path>.",
      );
    }
    if (flags.json && !flags.dryRun) throw new UsageError("--json requires --dry-run.");
    if (flags.as !== undefined && flags.topic === undefined) {
      throw new UsageError("--as requires --topic <name>, the topic in the backup.");
    }
    if (flags.as === undefined && command.getOptionValueSource("addr") === "cli") {
      throw new UsageError("--addr requires --topic <name> --as <new name>.");
    }
    if (flags.as === undefined && flags.consumers !== undefined) {
      throw new UsageError("--consumers and --no-consumers require --as <name>.");
    }
    if (flags.topic !== undefined && !flags.as && !flags.dryRun && flags.dataDir === undefined) {
      throw new UsageError(
        "--topic requires --as <new name> for a running cluster, or --data-dir <path> for a new one.",
      );
    }
    const run = flags.dryRun
      ? (await import("./backup_inspection.ts")).describeBackup
      : flags.as === undefined
      ? (await import("./restore_into_directory.ts")).restoreIntoDirectory
      : (await import("./restore_into_cluster.ts")).restoreIntoCluster;
    deps.onExitCode(await run(flags, deps));
  });
}

/**
 * Parses `--at`. A time with an explicit zone may be ahead of the local clock, since the bucket has
 * its own clock.
 */
function time(text: string): number {
  const ms = parseTime(text, /\dT.*(Z|[+-]\d\d:\d\d)$/.test(text) ? Infinity : Date.now());
  if (ms !== null) return ms;
  throw new InvalidArgumentError(
    `Expected a time in the past, such as ${TIME_FORMS}. Times without a zone are local.`,
  );
}

const HELP = `
The restored node bootstraps a new cluster. Other nodes join it with empty
disks. To resume an interrupted restore, run the same command again. By default,
all data is downloaded if it is at most 16 GB and fits on the disk, or if the
old cluster still writes to the backup.

Exit codes: 0 success, 1 the restore failed or the backup is incomplete.

Examples:
  walrus restore --bucket s3://backups/prod --dry-run
  walrus restore --bucket s3://backups/prod --data-dir data/1 --node-id 1
  walrus restore --bucket s3://backups/prod --at 1d --topic logs --as old-logs
  walrus restore --from-dir data/1 --from-dir data/2`;
