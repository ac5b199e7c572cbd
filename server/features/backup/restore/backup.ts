/**
 * Locates a cluster's backup in a bucket, and selects a restore point. It never writes to the
 * bucket.
 *
 * A backup's prefix is *closed* to writes when the backup has moved, or when two clusters have used
 * it (rule 12 in docs/internals/backup.md).
 *
 * @module
 */

import { type Crc32c, OutOfRangeError } from "../../../../storage/mod.ts";
import {
  AssertionError,
  type Clock,
  isObjectStoreError,
  MalformedError,
  type ObjectStore,
  ObjectStoreError,
  sleep,
} from "../../../../world/mod.ts";
import type { ObjectSource } from "../data_object.ts";
import { type ListedRestorePoint, listRestorePoints, readRestorePoint } from "../restore_point.ts";
import { closedObjectName } from "../names.ts";
import { METADATA_FORMAT, UnsupportedFormatError } from "../../../metadata/mod.ts";
import { RecordBatchError } from "../../../records/mod.ts";

/** Backoff before each retry of a failed request, in milliseconds. */
const BACKOFF_MS: readonly number[] = [100, 200, 500, 1000, 2000, 4000, 8000, 15_000, 30_000];

/**
 * Error types that invalid content can cause in decoders and in the code that uses their results.
 */
const CONTENT_ERRORS = [
  MalformedError,
  RecordBatchError,
  OutOfRangeError,
  AssertionError,
  RangeError,
  SyntaxError,
  TypeError,
] as const;

/** The requested restore is not possible. The message includes advice for the operator. */
export class RestoreError extends Error {
  override readonly name = "RestoreError";
}

/** A restore point or its metadata is missing or invalid. */
export class CorruptRestorePointError extends RestoreError {
  /** The restore point's time, in Unix milliseconds. */
  readonly timeMs: number;

  constructor(timeMs: number, cause: Error) {
    super(`the restore point at ${isoText(timeMs)} is unusable. ${reasonOf(cause)}.`, { cause });
    this.timeMs = timeMs;
  }
}

function reasonOf(cause: Error): string {
  if (cause instanceof UnsupportedFormatError && cause.format > METADATA_FORMAT) {
    return `It has metadata version ${cause.format}, but this release supports 1 to ${METADATA_FORMAT}. ` +
      "Restore it with a newer release";
  }
  const hasClearMessage = cause instanceof MalformedError || cause instanceof ObjectStoreError;
  const detail = cause.message.replace(/^Invariant broken: /, "expected: ").replace(/\.$/, "");
  return hasClearMessage ? detail : `Its content is inconsistent (${detail})`;
}

/**
 * Runs `work`, which decodes the content of a restore point, and reports its errors as a corrupt
 * restore point. That content is untrusted, but it passes through the server's ordinary decoders.
 * An error that would mean a bug on a running node means bad input here.
 *
 * @throws {CorruptRestorePointError} or any error of `work` that is unrelated to content, such as a
 * disk error.
 */
export async function withUntrusted<T>(timeMs: number, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const isContentError = CONTENT_ERRORS.some((type) => error instanceof type);
    const isLost = isObjectStoreError(error, "missing") || isObjectStoreError(error, "invalid");
    throw isContentError || isLost ? new CorruptRestorePointError(timeMs, error as Error) : error;
  }
}

/** The object store operations that a restore uses. */
export type ReadOnlyStore = Pick<ObjectStore, "prefixes" | "get" | "list" | "url">;

/** Dependencies for reading a backup. */
export interface BackupDeps {
  readonly store: ReadOnlyStore;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  /** See `ObjectSource`. */
  readonly sha256?: ObjectSource["sha256"];
  /** Called before a failed request is retried. */
  readonly onRetry?: (error: Error) => void;
}

/** The backup of one cluster. */
export class Backup {
  /** The object store, wrapped with retries. */
  readonly store: ReadOnlyStore;
  readonly crc32c: Crc32c;
  readonly sha256: ObjectSource["sha256"];
  /** The backup prefix: the cluster id, plus a suffix if the backup has moved. */
  readonly clusterId: string;
  /** The restore points, oldest first. There is at least one. */
  readonly restorePoints: readonly ListedRestorePoint[];
  readonly #isClosed: boolean;
  /** The cluster's other prefixes, if its backup has moved. */
  readonly #siblings: readonly FoundCluster[];

  private constructor(
    deps: BackupDeps,
    { clusterId, isClosed, restorePoints }: FoundCluster,
    siblings: readonly FoundCluster[],
  ) {
    this.#siblings = siblings;
    this.#isClosed = isClosed;
    this.store = deps.store;
    this.crc32c = deps.crc32c;
    this.sha256 = deps.sha256;
    this.clusterId = clusterId;
    this.restorePoints = restorePoints;
  }

  /**
   * Opens a backup. ⛔ It never guesses among several clusters, because the newest backup may be
   * from a node that started with an empty disk. If one cluster has several prefixes, it uses the
   * one that still accepts uploads, unless `clusterId` names another.
   *
   * @param options.clusterId The cluster id, or its first characters.
   * @param options.runningId The id of the cluster into which a topic is restored. It resolves an
   * ambiguous choice.
   * @throws {RestoreError | ObjectStoreError}
   */
  static async open(
    deps: BackupDeps,
    { clusterId: requestedId = "", runningId }: Partial<
      Record<"clusterId" | "runningId", string | undefined>
    > = {},
  ): Promise<Backup> {
    // Do not retry the first request. A wrong address is more likely than a brief outage.
    const prefixes = await deps.store.prefixes("");
    const store = withRetries(deps);
    const related: FoundCluster[] = [];
    const baseId = idOf({ clusterId: requestedId });
    for (const clusterId of prefixes.filter((name) => name.startsWith(baseId))) {
      const restorePoints = await listRestorePoints(store, clusterId);
      if (restorePoints.length === 0) continue;
      const isClosed = (await store.list(closedObjectName(clusterId))).objects.length > 0;
      related.push({ clusterId, restorePoints, isClosed });
    }
    const matching = related.filter(({ clusterId }) => clusterId.startsWith(requestedId));
    const found = matching.filter((one) =>
      one.clusterId === requestedId || !one.isClosed ||
      !matching.some((other) => !other.isClosed && idOf(other) === idOf(one))
    );
    const running = found.filter((one) => idOf(one) === runningId);
    const selected = found.find(({ clusterId }) => clusterId === requestedId) ??
      [found, running].find(({ length }) => length === 1)?.[0];
    if (selected !== undefined) {
      const siblings = related.filter((one) => one !== selected && idOf(one) === idOf(selected));
      return new Backup({ ...deps, store }, selected, siblings);
    }
    if (found.length > 1) {
      const all = await Promise.all(found.map((one) => describeChoice({ ...deps, store }, one)));
      throw new RestoreError(
        `${store.url} contains backups of ${found.length} clusters. Choose one: ${all.join(", ")}`,
      );
    }
    const contents = prefixes.length === 0
      ? "It is empty"
      : `It contains ${prefixes.slice(0, 5).join(", ")}`;
    const ofCluster = requestedId && ` of cluster ${requestedId}`;
    throw new RestoreError(
      `${store.url} has no completed backup${ofCluster}. ${contents}. ` +
        "Use the same URL that the nodes had in --bucket",
    );
  }

  /**
   * Returns the latest restore point, or the latest one at or before `atMs` by the bucket's clock.
   *
   * @throws {RestoreError} if there is none, or if the backup had moved to another prefix by
   * `atMs`. Without `atMs`, also if some partitions are stale in the latest restore point, or if
   * this prefix no longer accepts uploads.
   */
  restorePointAt(atMs: number | undefined): ListedRestorePoint {
    const { restorePoints } = this;
    const found = restorePoints.findLast(({ timeMs }) => timeMs <= (atMs ?? Infinity));
    const other = Number.isFinite(atMs) ? this.#newestInOtherPrefix(atMs!) : undefined;
    if (found === undefined) {
      const oldest = isoText(restorePoints[0]!.timeMs);
      throw new RestoreError(
        `no restore point at or before ${isoText(atMs!)}: the oldest is --at ${oldest}` +
          (other === undefined
            ? ""
            : `. An earlier prefix covers that time: --cluster ${other.prefix}`),
      );
    }
    // ⛔ Make the operator choose a time if the prefix is closed to uploads, as happens when two
    // clusters have used it or the backup has moved away. Its latest restore points may be those
    // of a test clone, or of a history that was rolled back (rule 12 in docs/internals/backup.md).
    if (this.#isClosed && atMs === undefined) {
      throw new RestoreError(
        `backup ${this.clusterId} no longer receives uploads: its cluster was cloned, or its backup has moved to a new prefix. ` +
          "The latest restore points may belong to the clone. Use --at to select a time before the cluster was cloned. " +
          `To use the latest restore point anyway, pass --at ${isoText(found.timeMs)}`,
      );
    }
    // The backup may have moved to another bucket prefix, which has a later restore point for the
    // requested time. Refer the operator to it if this prefix is closed to uploads. Do the same if
    // this is the cluster's first prefix, because that is closed only some time after a move. In
    // all other cases this prefix is the current one, and newer data elsewhere is a clone's.
    const mayBeObsolete = this.#isClosed || this.clusterId === idOf(this);
    if (mayBeObsolete && other !== undefined && other.timeMs > found.timeMs) {
      throw new RestoreError(
        `the backup had moved to a new prefix by that time. To restore from it, pass --cluster ${other.prefix}. ` +
          `For the last restore point of the old prefix, pass --at ${isoText(found.timeMs)}`,
      );
    }
    if (found.isWhole || atMs !== undefined) return found;
    const lastComplete = restorePoints.findLast(({ isWhole }) => isWhole);
    throw new RestoreError(
      "the latest restore point is partial: some partitions were unresponsive and are stale, so " +
        "transactions may be restored incompletely. " +
        `To restore it anyway, pass --at ${isoText(found.timeMs)}` +
        (lastComplete === undefined
          ? ""
          : `. For the last complete restore point, pass --at ${isoText(lastComplete.timeMs)}`),
    );
  }

  /** Returns the latest restore point at or before `atMs` under the cluster's other prefixes. */
  #newestInOtherPrefix(atMs: number): { prefix: string; timeMs: number } | undefined {
    return this.#siblings.flatMap(({ clusterId: prefix, restorePoints }) => {
      const found = restorePoints.findLast(({ timeMs }) => timeMs <= atMs);
      return found === undefined ? [] : [{ prefix, timeMs: found.timeMs }];
    }).sort((a, b) => b.timeMs - a.timeMs)[0];
  }
}

/**
 * Returns the prefix and the latest restore point's time of each backup in a bucket, newest first.
 */
export async function listBackups(
  store: ReadOnlyStore,
): Promise<{ clusterId: string; timeMs: number }[]> {
  const backups = [];
  for (const clusterId of await store.prefixes("")) {
    const latest = (await listRestorePoints(store, clusterId)).at(-1);
    if (latest !== undefined) backups.push({ clusterId, timeMs: latest.timeMs });
  }
  return backups.sort((a, b) => b.timeMs - a.timeMs);
}

interface FoundCluster {
  readonly clusterId: string;
  readonly restorePoints: readonly ListedRestorePoint[];
  readonly isClosed: boolean;
}

/** Returns the cluster id with which a prefix starts. */
function idOf({ clusterId }: { clusterId: string }): string {
  return clusterId.split(".")[0]!;
}

async function describeChoice(
  deps: BackupDeps,
  { clusterId, restorePoints }: FoundCluster,
): Promise<string> {
  const [first, last] = [restorePoints[0]!, restorePoints.at(-1)!];
  const size = await readRestorePoint(deps, last.name)
    .then(({ partitions }) => `, ${partitions.length} partitions`, () => "");
  return `--cluster ${clusterId} (${isoText(first.timeMs)} to ${isoText(last.timeMs)}${size})`;
}

/** Formats a time for `--at`. */
export function isoText(ms: number): string {
  return new Date(ms).toISOString();
}

function withRetries({ clock, onRetry, store }: BackupDeps): ReadOnlyStore {
  const retry = async <T>(request: () => Promise<T>): Promise<T> => {
    for (const delayMs of BACKOFF_MS) {
      try {
        return await request();
      } catch (error) {
        if (!isObjectStoreError(error, "unavailable")) throw error;
        onRetry?.(error as Error);
        await sleep(clock, delayMs);
      }
    }
    return await request();
  };
  return {
    url: store.url,
    prefixes: (prefix) => retry(() => store.prefixes(prefix)),
    get: (name, range) => retry(() => store.get(name, range)),
    list: (prefix, options) => retry(() => store.list(prefix, options)),
  };
}
