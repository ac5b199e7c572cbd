/**
 * Keeps the data directory's past node epochs in `node.json` (rpc/node_epochs.ts), and marks it there as unusable if
 * necessary.
 *
 * @module
 */

import { ForeignDirectoryError, type Log, preserveDirectoryAdvice } from "../../../storage/mod.ts";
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

/** What is needed of the node's Raft log. */
type RaftLog = Pick<Log, "sync" | "durablePosition">;

/** One per process. */
export class NodeEpochHistory {
  /** What the directory remembered when the process began. */
  readonly former: PastNodeEpochs;
  readonly #file: IdentityFile;
  readonly #logger: Logger;
  #current: string;

  private constructor(file: IdentityFile, parts: { uuid: string; logger: Logger }) {
    this.#file = file;
    this.#logger = parts.logger;
    this.former = file.identity.runs;
    this.#current = nextNodeEpoch(this.former, parts.uuid);
  }

  /**
   * Begins a node epoch. ⛔ It must be on disk before any other node learns of it: the directory must know every epoch
   * that the cluster knows. If that is impossible, the epoch gets no number, and the check is skipped for it.
   */
  static async begin(
    file: IdentityFile,
    parts: { uuid: string; logger: Logger },
  ): Promise<NodeEpochHistory> {
    const history = new NodeEpochHistory(file, parts);
    const withoutNumber = (message: string, reason: string) => {
      history.#current = parts.uuid;
      parts.logger.log("warn", message, { reason });
    };
    const next = withPending(history.former, history.#current);
    if (next === null) {
      const reason = `${PENDING_NODE_EPOCHS_MAX} starts before it were never seen registered`;
      withoutNumber("this start is not recorded", reason);
      return history;
    }
    const { identity } = file;
    const before = identity.runs;
    identity.runs = next;
    try {
      await file.save();
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "NoSpace") throw error;
      identity.runs = before;
      withoutNumber("the disk is full: this start is not recorded", error.message);
    }
    return history;
  }

  /** The node epoch of this process. */
  get current(): string {
    return this.#current;
  }

  /**
   * ⛔ If the directory's node has seen itself registered, there must be a Raft log. An empty one would look like that
   * of a node that has never voted, or would be started as a new cluster's.
   *
   * @throws {ForeignDirectoryError}
   */
  mustHaveRaftLog(nodeId: number, raftLog: Pick<Log, "endPosition"> | undefined): void {
    if (this.former.confirmed === null || raftLog?.endPosition) return;
    throw new ForeignDirectoryError(
      "the data directory has lost its Raft log: are these the files that node.json belongs to? " +
        `Bring the right ones back. If that is impossible: ${preserveDirectoryAdvice(nodeId)}`,
    );
  }

  /**
   * Removes the present epoch, if no other node can know it. Otherwise repeated failed starts would use up all pending
   * ones.
   */
  async undo(): Promise<void> {
    const { identity } = this.#file;
    if (!identity.runs?.pending.includes(this.#current)) return;
    identity.runs = this.former;
    await this.#file.save().catch(() => {});
  }

  /**
   * Call when metadata has this node epoch for this node. Returns false if that shows that the directory is an older
   * copy.
   */
  learnRegistered(nodeEpoch: string, raftLog: RaftLog | undefined): boolean {
    if (isRolledBackCopy(nodeEpoch, { nodeEpoch: this.#current, pastNodeEpochs: this.former })) {
      return false;
    }
    this.#confirm(nodeEpoch, raftLog).catch((error) => {
      this.#logger.log("warn", "can't save that this node is registered", {
        reason: error.message,
      });
    });
    return true;
  }

  /** ⛔ Only after the Raft log is durable: a directory with a confirmed epoch and no Raft log counts as damaged. */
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
   * ⛔ Marks the directory as unusable for all later processes. After an election, no other node might be able to notice
   * what it has forgotten.
   */
  async markUnusable(why: string): Promise<void> {
    const { identity } = this.#file;
    identity.unfit = why;
    this.#logger.log("error", "this node must not continue with the data on its disk", {
      reason: why,
    });
    await this.#file.save().catch((error) => {
      this.#logger.log(
        "error",
        "can't record that the data directory is unusable: don't start it again",
        {
          reason: error.message,
        },
      );
    });
  }
}
