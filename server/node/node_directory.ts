/**
 * The first part of a node's start, which needs no network: it opens the data directory.
 *
 * @module
 */

import { ForeignDirectoryError, type LogStore } from "../../storage/mod.ts";
import type { Logger } from "../../world/mod.ts";
import { IdentityFile, newIdentity, openIdentity } from "../cluster/membership/identity.ts";
import { NodeSecret } from "../cluster/membership/mod.ts";
import { NodeEpochHistory } from "../cluster/membership/node_epoch_history.ts";
import { startErasure } from "../cluster/repair/mod.ts";
import { RollbackDetector } from "../cluster/rollback_detection/mod.ts";
import { type BackgroundJobs, membersOf, type NodeConfig } from "../common/mod.ts";
import { METADATA_FORMAT_MIN } from "../metadata/mod.ts";
import { openNodeStore } from "./open_node_store.ts";
import type { NodeWorld } from "./types.ts";

/** What a node needs to identify itself to its peers. */
export interface NodeCredentials {
  readonly identityFile: IdentityFile;
  readonly epochs: NodeEpochHistory;
  readonly secret: NodeSecret;
}

/** An open data directory. */
export interface NodeDirectory extends NodeCredentials {
  readonly store: LogStore;
  /** See `ReplicasDeps.urgent`. */
  readonly urgent: Set<string>;
  readonly rollbackDetector: RollbackDetector;
  readonly stopErasure: () => void;
}

/** Opens the log store, and begins a node epoch. After an error, it undoes both. */
export async function openNodeDirectory(
  config: NodeConfig,
  { jobs, logger, world }: { jobs: BackgroundJobs; logger: Logger; world: NodeWorld },
): Promise<NodeDirectory> {
  const { clock, disk, random } = world;
  const identityFile = await openIdentity(disk, config.nodeId, random);
  const { identity } = identityFile;
  const isMember = identity.clusterId !== null;
  const hasPassword = config.passwords?.areNeeded === true;
  // ⛔ Otherwise a forgotten flag or an empty variable would open the cluster.
  if (isMember && identity.hadPassword && !hasPassword && !config.removesPassword) {
    throw new ForeignDirectoryError(
      "the cluster has a password, but this node was given none: pass --cluster-password-file <path>. " +
        "To run without one from now on, start each node once with --remove-cluster-password",
    );
  }
  if (identity.format < METADATA_FORMAT_MIN) {
    logger.log("warn", "converting the data of an earlier release; this can't be rolled back", {
      metadataVersion: identity.format,
    });
  }
  const urgent = new Set<string>();
  // ⛔ Open the log store before any write. If files are missing, the directory must remain
  // untouched.
  const store = await openNodeStore(config, world, { logger, urgent, isMember });
  observeStore(store, jobs);
  const stopErasure = startErasure({ store, jobs, clock, checkIntervalMs: config.monitorCheckMs });
  // These changes are saved with the epoch.
  if (!isMember && membersOf(config).length > 0) identity.isJoining = true;
  if (hasPassword) identity.hadPassword = true;
  else delete identity.hadPassword;
  let epochs: NodeEpochHistory | undefined;
  try {
    epochs = await NodeEpochHistory.begin(identityFile, { uuid: random.uuid(), logger });
    const secret = new NodeSecret(identityFile);
    await secret.renewKey(random);
    const rollbackDetector = await RollbackDetector.open(store);
    return { identityFile, epochs, secret, store, urgent, rollbackDetector, stopErasure };
  } catch (error) {
    stopErasure();
    await store.close();
    await epochs?.undo();
    throw error;
  }
}

/** Returns credentials that are never saved, for a node whose directory a restore may write. */
export async function temporaryCredentials(
  { nodeId }: NodeConfig,
  { logger, world: { random } }: { logger: Logger; world: NodeWorld },
): Promise<NodeCredentials> {
  const noDisk = { writeSmall: () => Promise.resolve() };
  const identityFile = new IdentityFile(noDisk, newIdentity(nodeId, random));
  const epochs = await NodeEpochHistory.begin(identityFile, { uuid: random.uuid(), logger });
  return { identityFile, epochs, secret: new NodeSecret(identityFile) };
}

function observeStore(store: LogStore, jobs: BackgroundJobs): void {
  const advice = "Check the health and free space of the node's disk";
  const checkpoints = jobs.register({
    name: "checkpoint",
    impact: "the journal grows, and the next startup takes longer",
    advice,
  });
  store.observeCheckpoints((writing) => {
    void checkpoints.track(writing);
  });
  const coldList = jobs.register({
    name: "cold-list",
    impact:
      "checkpoints and memory use grow with the stored data, or the sealed segment index has no redundant copy",
    advice,
  });
  store.observeColdList((writing) => {
    void coldList.track(writing);
  });
}
