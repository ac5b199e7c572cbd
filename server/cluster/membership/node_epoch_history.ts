/**
 * Records the data directory's past node epochs in `node.json` (rpc/node_epochs.ts), and marks a
 * rolled-back directory as unusable.
 *
 * @module
 */

import { type Log, UnusableDirectoryError } from "../../../storage/mod.ts";
import { DiskError, type Logger } from "../../../world/mod.ts";
import type { IdentityFile } from "./identity.ts";
import {
  isRolledBackCopy,
  nextNodeEpoch,
  nodeEpochNumber,
  type PastNodeEpochs,
  PENDING_NODE_EPOCHS_MAX,
  withConfirmed,
  withPending,
} from "../../rpc/node_epochs.ts";

/** The subset of the node's Raft log that this module uses. */
type RaftLog = Pick<Log, "sync" | "durablePosition">;

/** Owns the node epoch of this process, and the `runs` and `unfit` keys of the identity. */
export class NodeEpochHistory {
  /** The node epochs that the directory contained at startup. */
  readonly former: PastNodeEpochs;
  readonly #file: IdentityFile;
  readonly #logger: Logger;
  #current: string;

  private constructor(file: IdentityFile, deps: { uuid: string; logger: Logger }) {
    this.#file = file;
    this.#logger = deps.logger;
    this.former = file.identity.runs;
    this.#current = nextNodeEpoch(this.former, deps.uuid);
  }

  /**
   * Starts a *node epoch*, which identifies one run of the process, and saves it in the data
   * directory. ⛔ It must be durable before any peer learns of it. Otherwise the directory could
   * lack an epoch that the cluster has seen, and look like an old copy. If the epoch can't be
   * saved, as on a full disk, this run is exempt from that check.
   */
  static async begin(
    file: IdentityFile,
    deps: { uuid: string; logger: Logger },
  ): Promise<NodeEpochHistory> {
    const history = new NodeEpochHistory(file, deps);
    const withoutNumber = (message: string, reason: string) => {
      history.#current = deps.uuid;
      deps.logger.log("warn", message, { reason });
    };
    const next = withPending(history.former, history.#current);
    if (next === null) {
      const reason = `${PENDING_NODE_EPOCHS_MAX} earlier node epochs were never confirmed`;
      withoutNumber(
        "node epoch was not recorded; skipping the rollback check for this start",
        reason,
      );
      return history;
    }
    const { identity } = file;
    const previous = identity.runs;
    identity.runs = next;
    try {
      await file.save();
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "NoSpace") throw error;
      identity.runs = previous;
      withoutNumber("node epoch was not recorded because the disk is full", error.message);
    }
    return history;
  }

  /** The node epoch of this process. */
  get current(): string {
    return this.#current;
  }

  /**
   * ⛔ Throws if the Raft log is missing although the cluster has registered (confirmed) a start
   * from this directory. With an empty log, the node would act as if it had never voted, or would
   * bootstrap a new cluster.
   *
   * @throws {ForeignDirectoryError}
   */
  mustHaveRaftLog(nodeId: number, raftLog: Pick<Log, "endPosition"> | undefined): void {
    if (this.former.confirmed === null || raftLog?.endPosition) return;
    throw new UnusableDirectoryError(
      "the Raft log is missing from the data directory: check that the data files belong to this node.json, " +
        `and restore the correct files. If that is not possible:`,
      { nodeId },
    );
  }

  /**
   * Removes this run's id (its node epoch) from the data directory after a failed start. Call it
   * only if no peer has learned the id. The directory has room for a limited number of ids that the
   * cluster hasn't registered yet, and repeated failed starts would use it up.
   */
  async undo(): Promise<void> {
    const { identity } = this.#file;
    if (!identity.runs?.pending.includes(this.#current)) return;
    identity.runs = this.former;
    await this.#file.save().catch(() => {});
  }

  /**
   * Handles the node epoch that metadata has registered for this node. Returns false if it shows
   * that the data directory was rolled back.
   */
  learnRegistered(nodeEpoch: string, raftLog: RaftLog | undefined): boolean {
    if (isRolledBackCopy(nodeEpoch, { nodeEpoch: this.#current, pastNodeEpochs: this.former })) {
      return false;
    }
    this.#confirm(nodeEpoch, raftLog).catch((error) => {
      this.#logger.log("warn", "failed to save the confirmed node epoch", {
        reason: error.message,
      });
    });
    return true;
  }

  /**
   * Records in `node.json` that the cluster has registered this run of the process (`nodeEpoch`). ⛔
   * It syncs the Raft log first, because a directory with such a record and no Raft log is treated
   * as corrupt.
   */
  async #confirm(nodeEpoch: string, raftLog: RaftLog | undefined): Promise<void> {
    const { identity } = this.#file;
    if (!raftLog || !this.#isNewer(nodeEpoch)) return;
    await raftLog.sync();
    if (raftLog.durablePosition === 0 || !this.#isNewer(nodeEpoch)) return;
    identity.runs = withConfirmed(identity.runs, nodeEpoch);
    await this.#file.save();
  }

  #isNewer(nodeEpoch: string): boolean {
    const { confirmed, pending } = this.#file.identity.runs;
    if (pending.includes(nodeEpoch)) return true;
    return nodeEpoch === this.#current && nodeEpoch !== confirmed &&
      (nodeEpochNumber(nodeEpoch) !== null || pending.length > 0);
  }

  /**
   * ⛔ Marks the directory as permanently unusable. The mark must be on disk, because after the next
   * Raft election the peers may no longer be able to detect that this directory has lost data. A
   * restart would then be accepted.
   */
  async markUnusable(why: string): Promise<void> {
    const { identity } = this.#file;
    identity.unfit = why;
    this.#logger.log("error", "data directory is unusable; the node must stop", {
      reason: why,
    });
    await this.#file.save().catch((error) => {
      this.#logger.log(
        "error",
        "failed to mark the data directory as unusable: do not start a node on it again",
        {
          reason: error.message,
        },
      );
    });
  }
}
