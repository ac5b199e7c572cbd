/**
 * Tells the operator how to rebuild a single-node cluster whose data directory is too damaged to
 * start. The usual advice, to replace the node, works only if other nodes have its data.
 *
 * @module
 */

import { resolve } from "node:path";
import { suggestCommand } from "../../world/mod.ts";
import type { Identity } from "../../server/cluster/membership/identity.ts";
import { UnusableDirectoryError } from "../../storage/mod.ts";
import { FailureWithStepsError } from "../common/mod.ts";

/** The node that refused to start. */
export interface RefusedNode {
  identity: Pick<Identity, "clusterId" | "nodeId" | "oldFilesDirectory" | "peers" | "unfit">;
  dataDir: string;
  bucketUrl: string | null;
  /** Unix time in milliseconds. It makes the name of the damaged directory unique. */
  wallMs: number;
}

/**
 * If a node can't start because its data directory is unusable, the error advises replacing the
 * node. For the only node of a cluster, this returns an error with the steps to rebuild it instead.
 * Other errors are returned unchanged.
 */
export function withSingleNodeRemedy(error: unknown, node: RefusedNode): unknown {
  const { clusterId, oldFilesDirectory, peers, unfit } = node.identity;
  const unusable = UnusableDirectoryError.of(error);
  // A directory that a peer has rejected belongs to a larger cluster, even if it knows no peers.
  const isRejected = unfit !== undefined && oldFilesDirectory === undefined;
  if (unusable === null || clusterId === null || peers.length > 0 || isRejected) return error;
  return new FailureWithStepsError(
    `${unusable.problem} This is the only node, so rebuild it as follows.`,
    stepsOf(node, unusable),
    { cause: error },
  );
}

function stepsOf(
  { bucketUrl, dataDir, identity, wallMs }: RefusedNode,
  { isRestorable }: UnusableDirectoryError,
): string[] {
  // The slash makes `find` follow a symbolic link to the directory.
  const directory = `${resolve(dataDir)}/`;
  const fromDirectory = suggestCommand("walrus restore", [{ "--from-dir": directory }]);
  if ((bucketUrl === null && isRestorable) || identity.oldFilesDirectory !== undefined) {
    return [
      "1. Stop automatic restarts of the node, and restore all that is intact. The old files are kept. Omit --yes to review the loss first:",
      `     ${fromDirectory} --yes`,
      "2. Start the node as before, and restart its clients.",
      "See docs/operating/runbooks/recovery.md#quorum-lost.",
    ];
  }
  const old = resolve(dataDir, oldFilesDirectoryAt(wallMs));
  const move = suggestCommand("mv {}", [old]);
  const find = suggestCommand("find", [directory]);
  const moveAside = [
    "1. Stop automatic restarts of the node. Move the files aside, and keep them:",
    `     ${suggestCommand("mkdir", [old])}`,
    `     ${find} -mindepth 1 -maxdepth 1 ! -type d -exec ${move} ';'`,
  ];
  if (bucketUrl === null) {
    return [
      ...moveAside,
      "2. No command can read these files without a checkpoint. If you have an offline copy of the directory, put it in their place.",
      "3. Start the node as before. Without a copy it is a new, empty cluster with no users: add them before clients can connect.",
      "See docs/operating/runbooks/recovery.md#quorum-lost.",
    ];
  }
  const restore = suggestCommand("walrus restore", [{
    "--bucket": bucketUrl,
    "--cluster": identity.clusterId!,
    "--data-dir": directory,
    "--node-id": identity.nodeId,
  }]);
  return [
    ...moveAside,
    "2. Restore the backup. It lacks the messages after its last restore point:",
    `     ${restore}`,
    "3. Start the node as before, and restart its clients.",
    ...isRestorable
      ? [
        `The disk may have newer data. To review and restore that, replace steps 1 and 2 with: ${fromDirectory}`,
      ]
      : [],
    "See docs/operating/restore.md.",
  ];
}

/**
 * Returns the name of the hidden subdirectory into which a restore moves a node's old files.
 * Renaming the data directory itself would fail if it is a mount point. A node ignores hidden
 * names.
 */
export function oldFilesDirectoryAt(wallMs: number): string {
  return `.old-${new Date(wallMs).toISOString().replace(/[-:.]/g, "")}`;
}
