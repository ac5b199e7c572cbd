/**
 * Keeps the histories of two clusters with the same id out of one folder. A cloned machine, a disk snapshot and copies
 * that were put back all fork a history, and their counters soon look alike. Random tokens don't.
 *
 * ⛔ Rule 12. Before it uploads anything, the planner makes a *claim*:
 *
 * 1. It commits a random token in metadata. All that it will upload was committed before.
 * 2. It writes the empty object `claims/<number>-<token>`.
 * 3. It lists the claims. If its metadata doesn't know one of them, it uploads nothing.
 *
 * A copy that knows a token also has all data that was uploaded under it. After the fork each cluster writes its claim
 * before it lists, so at least one of them sees the other. That one records a conflict and writes `claims/closed`,
 * which stops the other one, too: neither can know which of them is the real cluster.
 *
 * @module
 */

import { isObjectStoreError, listObjects } from "../../../world/mod.ts";
import { RejectedError, SerialTasks, UnavailableError } from "../../common/mod.ts";
import { backupFolderOf, type BackupHistory } from "../../metadata/mod.ts";
import type { FolderContext } from "./backup_calls.ts";
import { claimObjectName, closedObjectName } from "./names.ts";

const EMPTY = new Uint8Array(0);

/** The claims of one planner on its folder. */
export class Claims {
  readonly #context: FolderContext;
  /** The last claim that this planner has written. */
  #written: string | null = null;
  #isClosed = false;
  /** Claims have consecutive numbers, so a planner makes one at a time. */
  readonly #claiming = new SerialTasks();

  constructor(context: FolderContext) {
    this.#context = context;
  }

  /**
   * Allows the upload of everything that was committed before the call.
   *
   * @throws {RejectedError} if there is a conflict, or another planner has made a claim at the same time.
   * @throws {ObjectStoreError | UnavailableError | OutcomeUnknownError}
   */
  claim(): Promise<void> {
    return this.#claiming.run(() => this.#claim());
  }

  /**
   * Checks that no other cluster has claimed or closed the folder. It writes nothing, so it works in a full bucket.
   *
   * @returns whether the folder has any claim of this cluster.
   * @throws as {@link claim} does.
   */
  async mustOwnFolder(): Promise<boolean> {
    const { folder, metadata } = this.#context;
    await this.mustHaveNoConflict();
    let known = this.#known(), listed = await this.#list(known);
    if (listed.every((name) => known.includes(name))) return listed.length > 0;
    // This node may lag behind another planner of its own cluster, before the list or during it.
    await metadata.refresh();
    listed = await this.#list(known = this.#known());
    await metadata.refresh();
    const own = new Set([...known, ...this.#known()]);
    const foreign = listed.findLast((name) => !own.has(name));
    if (foreign === undefined) return listed.length > 0;
    throw await reportConflict(
      this.#context,
      foreign === closedObjectName(folder)
        ? `it has closed the folder ${folder}`
        : `this cluster doesn't know the claim ${foreign}`,
    );
  }

  /** @throws {RejectedError} if metadata has a conflict. It closes the folder first, so that the other cluster stops. */
  async mustHaveNoConflict(): Promise<void> {
    const { folder } = this.#context, { conflict } = this.#history;
    if (conflict === null) return;
    if (!this.#isClosed) await this.#put(closedObjectName(folder));
    this.#isClosed = true;
    throw new RejectedError(conflict);
  }

  /** Claims whose names come before this one are no longer known, and the sweep deletes them. */
  get oldestName(): string {
    return this.#known()[0] ?? "";
  }

  async #claim(): Promise<void> {
    const { clusterId, folder, metadata, random } = this.#context;
    await this.mustHaveNoConflict();
    const { claimCount, suffix, unclosed } = this.#history, previous = this.#known().at(-1);
    // ⛔ Otherwise a copy of this cluster takes over the old folder, and sweeps segments that are not copied yet.
    for (const old of unclosed) await this.#put(closedObjectName(clusterId + old));
    // Otherwise the attempts during an outage would push all written claims out of metadata.
    if (previous !== undefined && previous !== this.#written) await this.#write(previous);
    const claim = { number: claimCount + 1, token: random.uuid().replaceAll("-", "").slice(-16) };
    await metadata.propose({ kind: "claimBackup", suffix, ...claim });
    await this.#write(claimObjectName(folder, claim));
    await this.mustOwnFolder();
  }

  async #write(name: string): Promise<void> {
    await this.#put(name);
    this.#written = name;
  }

  async #put(name: string): Promise<void> {
    const { store } = this.#context;
    await store.put(name, EMPTY).catch(async (error) => {
      // Only the response may be lost.
      if (!isObjectStoreError(error, "unavailable") || await store.head(name) === null) throw error;
    });
  }

  /** Lists from the oldest known claim on: a bucket that allows no deletions has years of them. */
  async #list(known: readonly string[]): Promise<string[]> {
    const { folder, store } = this.#context, prefix = `${folder}/claims/`;
    const page = await store.list(prefix, { after: known[0]?.replace(/-\w+$/, "") ?? prefix });
    const names = page.objects.map(({ name }) => name);
    // A page is longer than the known claims, so a full one has a foreign claim in any case.
    if (names.length > 1 || known.length === 0) return names;
    // The bucket has lost claims. Another cluster may have continued there, with lower numbers.
    for await (const { name } of listObjects(store, prefix)) return [...new Set([name, ...names])];
    return names;
  }

  /** The object names of the claims in metadata, the oldest first. */
  #known(): string[] {
    const { claimCount, tokens } = this.#history, first = claimCount - tokens.length + 1;
    const { folder } = this.#context;
    return tokens.map((token, at) => claimObjectName(folder, { number: first + at, token }));
  }

  get #history(): BackupHistory {
    return historyOf(this.#context);
  }
}

/** What metadata says of the context's folder. @throws {UnavailableError} if that is no longer the cluster's folder. */
export function historyOf({ clusterId, folder, metadata }: FolderContext): BackupHistory {
  if (backupFolderOf(metadata.state, clusterId) === folder) return metadata.state.backup;
  throw new UnavailableError(`${folder} is not the folder of the backup on this node`);
}

/**
 * Commits the evidence that another cluster with this id uses the folder. That stops the backup until an administrator
 * moves it to a new folder. Returns the error to throw.
 */
export async function reportConflict(
  context: FolderContext,
  evidence: string,
): Promise<RejectedError> {
  const { conflict: known, suffix } = historyOf(context);
  const conflict = known ?? `another cluster with this id writes to the bucket: ${evidence}`;
  if (known === null) {
    context.logger.log("error", `the backup has stopped: ${conflict}`);
    await context.metadata.propose({ kind: "reportBackupConflict", suffix, conflict });
  }
  return new RejectedError(conflict);
}
