/**
 * The commands that rebuild a single node whose data directory is too damaged to start. The lower layers advise
 * replacing the node, which needs other nodes.
 *
 * @module
 */

import { resolve } from "node:path";
import type { Identity } from "../server/cluster/membership/identity.ts";
import { preserveDirectoryAdvice } from "../storage/mod.ts";
import { errorMessage } from "../world/mod.ts";
import { FailureWithStepsError } from "./common/mod.ts";

/** The node that refused to start. */
export interface RefusedNode {
  identity: Pick<Identity, "clusterId" | "hadUsers" | "nodeId" | "peers" | "unfit">;
  dataDir: string;
  bucketUrl: string | null;
  /** Unix time in milliseconds. It makes the name of the damaged directory unique. */
  wallMs: number;
}

/** Replaces the advice for an unusable directory if the node is the only one. Returns other errors unchanged. */
export function withSingleNodeRemedy(error: unknown, node: RefusedNode): unknown {
  const { clusterId, nodeId, peers, unfit } = node.identity;
  // A directory that a peer has rejected belongs to a larger cluster, even if it knows no peers.
  const isRejected = unfit !== undefined ||
    (error instanceof Error && error.name === "DirectoryRejectedError");
  if (clusterId === null || peers.length > 0 || isRejected) return error;
  const message = errorMessage(error);
  const advice = [preserveDirectoryAdvice(), preserveDirectoryAdvice(nodeId)]
    .find((text) => message.includes(text));
  if (advice === undefined) return error;
  const reason = message.slice(0, message.indexOf(advice));
  return new FailureWithStepsError(
    `${reason}This is the only node, so rebuild it as follows.`,
    stepsOf(node),
    { cause: error },
  );
}

function stepsOf({ bucketUrl, dataDir, identity, wallMs }: RefusedNode): string[] {
  const time = new Date(wallMs).toISOString().replace(/[-:]|\.\d+/g, "");
  // A mount point can't be renamed. The node ignores hidden directories.
  const old = shellWord(resolve(dataDir, `.old-${time}`));
  // The slash makes `find` follow a symbolic link to the directory.
  const directory = shellWord(`${resolve(dataDir)}/`);
  const moveAside = [
    "1. Stop automatic restarts of the node. Move the files aside, and keep them:",
    `     mkdir ${old}`,
    `     find ${directory} -mindepth 1 -maxdepth 1 ! -type d -exec mv -t ${old} {} +`,
  ];
  if (bucketUrl !== null) {
    const source = `--bucket ${shellWord(bucketUrl)} --cluster ${identity.clusterId}`;
    return [
      ...moveAside,
      "2. Restore the backup. It lacks the messages after its last restore point, which walrus dump may still print:",
      `     walrus restore ${source} --data-dir ${directory} --node-id ${identity.nodeId}`,
      "3. Start the node as before, and restart its clients.",
      "See docs/operating/restore.md.",
    ];
  }
  const cli = `walrus cli --data-dir ${directory}`, dump = `walrus dump --data-dir ${old}`;
  return [
    ...moveAside,
    "2. Start the node as before, but keep its clients stopped." +
    (identity.hadUsers ? " It has no users, so restrict access until you add them again." : ""),
    "3. Copy the messages that are still readable:",
    `     ${dump} --list | while read -r topic count; do`,
    `       ${cli} register --partitions "$count" -- "$topic"`,
    "       for i in $(seq 0 $((count - 1))); do",
    `         ${dump} --json -- "$topic/$i" | ${cli} put --json -- "$topic/$i" -`,
    "       done",
    "     done",
    "4. Recreate empty topics and partitions, settings and users. Offsets, groups and queues start at 0 again.",
    "See docs/operating/runbooks/quorum-lost.md.",
  ];
}

function shellWord(text: string): string {
  return /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
