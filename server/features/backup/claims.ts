/**
 * Prevents two clusters with the same id from sharing a backup prefix. Cloning a host, or reverting
 * to a disk snapshot or copy, forks the cluster's history. Counters cannot distinguish the forks
 * for long, but random tokens can.
 *
 * ⛔ Before it uploads anything, the backup planner makes a *claim* (rule 12 in
 * docs/internals/backup.md):
 *
 * 1. It commits a random token to metadata. Everything that it will upload was committed before the
 *    token.
 * 2. It writes the empty object `claims/<number>-<token>`.
 * 3. It lists the claims. If one of them is not in its metadata, it uploads nothing.
 *
 * A clone whose metadata has a token also has all the data that was uploaded under that token.
 * After a fork, each cluster writes its claim before it lists the claims, so at least one cluster
 * detects the other. It records a conflict and *closes* the prefix by writing `claims/closed`,
 * which forbids further writes and deletes. That stops both clusters, because neither can determine
 * which is the original.
 *
 * @module
 */

import { isObjectStoreError, listObjects } from "../../../world/mod.ts";
import { RejectedError, SerialTasks, UnavailableError } from "../../common/mod.ts";
import { type BackupHistory, backupPrefixOf } from "../../metadata/mod.ts";
import type { PrefixContext } from "./backup_calls.ts";
import { claimObjectName, closedObjectName } from "./names.ts";

const EMPTY = new Uint8Array(0);

/** Makes and verifies one planner's claims on the backup prefix. */
export class Claims {
  readonly #context: PrefixContext;
  /** The last claim that this planner has written. */
  #lastWrittenClaim: string | null = null;
  #isClosed = false;
  /** Serializes claims, because their numbers must be consecutive. */
  readonly #claimQueue = new SerialTasks();

  constructor(context: PrefixContext) {
    this.#context = context;
  }

  /**
   * Makes a *claim*: it writes a random token to metadata and to the bucket, and checks that the
   * bucket has no token of another cluster. Everything that was committed before the call may then
   * be uploaded.
   *
   * @throws {RejectedError} if there is a conflict, or another planner has made a claim
   * concurrently.
   * @throws {ObjectStoreError | UnavailableError | OutcomeUnknownError}
   */
  claim(): Promise<void> {
    return this.#claimQueue.run(() => this.#claim());
  }

  /**
   * Checks that no other cluster has claimed or closed the prefix. The check only reads, so it
   * works on a full bucket.
   *
   * @returns whether the prefix contains a claim of this cluster.
   * @throws the same errors as {@link claim}.
   */
  async requirePrefixOwnership(): Promise<boolean> {
    const { prefix, metadata } = this.#context;
    await this.requireNoConflict();
    let recorded = this.#recordedNames();
    let listed = await this.#list(recorded);
    if (listed.every((name) => recorded.includes(name))) return listed.length > 0;
    // The bucket has a claim (a token that is written before uploads) that this node's metadata
    // lacks. Another planner of this cluster may have made it, so refresh metadata before and after
    // a second listing. Only a claim that is still unknown then belongs to another cluster.
    await metadata.refresh();
    recorded = this.#recordedNames();
    listed = await this.#list(recorded);
    await metadata.refresh();
    const ownClaims = new Set([...recorded, ...this.#recordedNames()]);
    const foreign = listed.findLast((name) => !ownClaims.has(name));
    if (foreign === undefined) return listed.length > 0;
    throw await reportConflict(
      this.#context,
      foreign === closedObjectName(prefix)
        ? `the prefix ${prefix} was closed to further writes`
        : `found the foreign claim ${foreign}`,
    );
  }

  /**
   * @throws {RejectedError} if metadata records a conflict. Closes the prefix first, to stop the
   * other cluster.
   */
  async requireNoConflict(): Promise<void> {
    const { prefix } = this.#context;
    const { conflict } = this.#history;
    if (conflict === null) return;
    if (!this.#isClosed) await this.#put(closedObjectName(prefix));
    this.#isClosed = true;
    throw new RejectedError(conflict);
  }

  /** Name of the oldest claim in metadata. The sweep deletes the claims that sort before it. */
  get oldestName(): string {
    return this.#recordedNames()[0] ?? "";
  }

  async #claim(): Promise<void> {
    const { clusterId, prefix, metadata, random } = this.#context;
    await this.requireNoConflict();
    const { claimCount, suffix, unclosed } = this.#history;
    const previous = this.#recordedNames().at(-1);
    // ⛔ Close the old prefixes. Otherwise a clone could claim one and delete segments that are not
    // copied yet.
    for (const old of unclosed) await this.#put(closedObjectName(clusterId + old));
    // Write the previous claim first. Otherwise attempts during an outage would evict all written
    // claims from metadata.
    if (previous !== undefined && previous !== this.#lastWrittenClaim) await this.#write(previous);
    const claim = { number: claimCount + 1, token: random.uuid().replaceAll("-", "").slice(-16) };
    await metadata.propose({ kind: "claimBackup", suffix, ...claim });
    await this.#write(claimObjectName(prefix, claim));
    await this.requirePrefixOwnership();
  }

  async #write(name: string): Promise<void> {
    await this.#put(name);
    this.#lastWrittenClaim = name;
  }

  async #put(name: string): Promise<void> {
    const { store } = this.#context;
    await store.put(name, EMPTY).catch(async (error) => {
      // The write may have succeeded even though the response was lost.
      if (!isObjectStoreError(error, "unavailable") || await store.head(name) === null) throw error;
    });
  }

  /**
   * Lists the claims in the bucket: the token objects that a cluster writes before its uploads. It
   * starts at the oldest one that metadata still records, because a bucket that denies deletes
   * accumulates years of them. If it finds at most one, it adds the bucket's oldest claim, which
   * may be another cluster's.
   */
  async #list(recorded: readonly string[]): Promise<string[]> {
    const { prefix, store } = this.#context;
    const claimsPrefix = `${prefix}/claims/`;
    const page = await store.list(claimsPrefix, {
      after: recorded[0]?.replace(/-\w+$/, "") ?? claimsPrefix,
    });
    const names = page.objects.map(({ name }) => name);
    // One page of the listing is enough to detect another cluster. Metadata records fewer claim
    // objects than fit on a page, so a full page always has one that this cluster doesn't know.
    if (names.length > 1 || recorded.length === 0) return names;
    // The bucket has lost claims. Another cluster may have written new ones with lower numbers.
    for await (const { name } of listObjects(store, claimsPrefix)) {
      return [...new Set([name, ...names])];
    }
    return names;
  }

  /** Returns the object names of the claims in metadata, oldest first. */
  #recordedNames(): string[] {
    const { claimCount, tokens } = this.#history;
    const first = claimCount - tokens.length + 1;
    const { prefix } = this.#context;
    return tokens.map((token, at) => claimObjectName(prefix, { number: first + at, token }));
  }

  get #history(): BackupHistory {
    return historyOf(this.#context);
  }
}

/**
 * Returns the backup history of the context's prefix.
 * @throws {UnavailableError} if the backup has moved.
 */
export function historyOf({ clusterId, prefix, metadata }: PrefixContext): BackupHistory {
  if (backupPrefixOf(metadata.state, clusterId) === prefix) return metadata.state.backup;
  throw new UnavailableError(`${prefix} is not this node's current backup prefix`);
}

/**
 * Records in metadata that another cluster with the same id uses the prefix. This stops the backup
 * until an operator moves it to a new prefix. Returns the error for the caller to throw.
 */
export async function reportConflict(
  context: PrefixContext,
  evidence: string,
): Promise<RejectedError> {
  const { conflict: recorded, suffix } = historyOf(context);
  const conflict = recorded ?? `another cluster with the same id writes to the bucket: ${evidence}`;
  if (recorded === null) {
    context.logger.log("error", `the backup has stopped: ${conflict}`);
    await context.metadata.propose({ kind: "reportBackupConflict", suffix, conflict });
  }
  return new RejectedError(conflict);
}
