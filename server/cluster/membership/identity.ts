/**
 * A node's identity, stored in `node.json` in the data directory. `node.copy` has the same content,
 * in case `node.json` is missing or corrupt.
 *
 * | key | value |
 * | --- | ----- |
 * | `format` | the cluster's metadata version, as far as the node knows. ⛔ A build that doesn't support it rejects the directory (rule UP4 in docs/internals/metadata.md) |
 * | `nodeId` | the value of `--node-id` when the directory was initialized |
 * | `incarnation` | UUID generated when the directory was initialized |
 * | `clusterId` | UUID of the cluster; null until the node has created or joined one |
 * | `isJoining` | set by a start with `--join`; absent once the node has a cluster |
 * | `secret` | the cluster secret (cluster_keys.ts); absent until the node has a cluster |
 * | `rotation` | the rotation that introduced `secret`, in Base64 (sealed_secret.ts); absent for the initial secret |
 * | `nodeKey` | {current, previous, isRegistered}: private keys that decrypt the next secret (node_secret.ts) |
 * | `isBootstrapNode` | whether this node created the cluster and may initialize its Raft log |
 * | `peers` | [{id, host, port}]: last known addresses of the other nodes, used after a restart |
 * | `runs` | the directory's past node epochs (rpc/node_epochs.ts) |
 * | `hadUsers` | whether the cluster has users. If true, a restarted node requires authentication until it learns that there are none. Default: false |
 * | `hadPassword` | set if the last start had a cluster password, or the restored cluster had one. The node then needs one to start |
 * | `unfit` | the reason why the directory is permanently unusable; normally absent |
 * | `restoring` | the cluster and restore point that `walrus restore` is writing; absent once it has finished |
 * | `oldFilesDirectory` | with `unfit`, while `walrus restore --from-dir` moves the old files there |
 * | `awaitsBucket` | set by a restore; absent once the node has been started with a bucket |
 * | `crc` | CRC-32C of the JSON without this key, so that a corrupt id is not mistaken for another cluster's |
 *
 * @module
 */

import { type Disk, DiskError, type Random } from "../../../world/mod.ts";
import {
  crc32cByTables,
  ForeignDirectoryError,
  IDENTITY_FILES,
  isStoreFile,
  UnusableDirectoryError,
} from "../../../storage/mod.ts";
import { SerialTasks } from "../../common/mod.ts";
import { METADATA_FORMAT, METADATA_FORMAT_MIN } from "../../common/metadata_version.ts";
import type { NodeInfo } from "../../metadata/mod.ts";
import { NO_PAST_NODE_EPOCHS, type PastNodeEpochs } from "../../rpc/node_epochs.ts";
import { newKey } from "./sealed_secret.ts";

export { IDENTITY_FILES };

const [COPY_NAME, FILE_NAME] = IDENTITY_FILES;
const RESTORE_TEXT =
  `Restore ${FILE_NAME} or its copy ${COPY_NAME} from a backup. If both are lost:`;

/** The last known address of another node. */
export interface PeerAddress {
  id: number;
  host: string;
  port: number;
}

/** Returns the addresses of `nodes`, without this node. */
export function peersOf(nodes: readonly NodeInfo[], selfId: number): PeerAddress[] {
  return nodes.filter((node) => node.id !== selfId)
    .map((node) => ({ id: node.id, host: node.raftHost, port: node.raftPort }));
}

/** The content of `node.json`. */
export interface Identity {
  format: number;
  nodeId: number;
  incarnation: string;
  clusterId: string | null;
  isJoining?: boolean;
  secret?: string;
  rotation?: string;
  nodeKey: { current: string; previous: string | null; isRegistered: boolean };
  isBootstrapNode: boolean;
  peers: PeerAddress[];
  runs: PastNodeEpochs;
  hadUsers?: boolean;
  hadPassword?: boolean;
  unfit?: string;
  restoring?: string;
  oldFilesDirectory?: string;
  awaitsBucket?: boolean;
}

/**
 * Reads the directory's identity, or creates one in an empty directory. The incarnation is durable
 * before any peer learns of it, so a node that crashes while joining restarts with the same
 * identity.
 *
 * @throws {ForeignDirectoryError} for another node's directory, an unsupported format, or if both
 * files are corrupt.
 */
export async function openIdentity(
  disk: Disk,
  nodeId: number,
  random: Random,
): Promise<IdentityFile> {
  const found = await readIdentity(disk);
  // The node id may change until the directory belongs to a cluster.
  if (found !== null && (found.clusterId !== null || found.nodeId === nodeId)) {
    validateIdentity(found, nodeId);
    if (found.clusterId === null) found.format = METADATA_FORMAT_MIN;
    return new IdentityFile(disk, found);
  }
  const identity = newIdentity(nodeId, random);
  await saveIdentity(disk, identity);
  return new IdentityFile(disk, identity);
}

/** Creates the identity of a directory that belongs to no cluster yet. */
export function newIdentity(nodeId: number, random: Random): Identity {
  return {
    format: METADATA_FORMAT_MIN,
    nodeId,
    incarnation: random.uuid(),
    clusterId: null,
    nodeKey: { current: newKey(random), previous: null, isRegistered: false },
    isBootstrapNode: false,
    peers: [],
    runs: NO_PAST_NODE_EPOCHS,
  };
}

/** Makes the node the bootstrap node of a new cluster. */
export function bootstrapCluster(identity: Identity, random: Random): void {
  identity.clusterId = random.uuid();
  identity.secret = newKey(random);
  identity.isBootstrapNode = true;
}

/** Reads the identity. Returns `null` for a new directory. @throws {ForeignDirectoryError} */
export async function readIdentity(disk: Disk): Promise<Identity | null> {
  const intact: Identity[] = [];
  let damage: ForeignDirectoryError | null = null;
  for (const name of IDENTITY_FILES) {
    const read = decode(await readOrEmpty(disk, name), name);
    if (read instanceof ForeignDirectoryError) damage = read;
    else if (read !== null) intact.push(read);
  }
  // Prefer the file that is written last. ⛔ If either file has `unfit`, the directory must not be
  // used.
  const identity = intact.find(({ unfit }) => unfit !== undefined) ?? intact.at(-1);
  if (identity !== undefined) return identity;
  if (damage !== null) throw damage;
  const data = (await disk.list()).find(({ name }) => isStoreFile(name));
  if (data === undefined) return null;
  throw new UnusableDirectoryError(
    `${FILE_NAME} is missing, but the data directory contains data (${data.name}), so the node id is unknown. ` +
      RESTORE_TEXT,
  );
}

/** Whether the directory is new, has never joined a cluster, or contains an unfinished restore. */
export async function needsCluster(disk: Disk): Promise<boolean> {
  const found = await readIdentity(disk);
  return found === null || found.clusterId === null || found.restoring !== undefined;
}

/** Reads a file. An unreadable sector is treated as corruption. */
async function readOrEmpty(disk: Disk, name: string): Promise<Uint8Array | null> {
  try {
    return await disk.readSmall(name);
  } catch (error) {
    if (error instanceof DiskError && error.code === "Io") return new Uint8Array(0);
    throw error;
  }
}

/** Replaces both files, each atomically and durably. */
async function saveIdentity(disk: Pick<Disk, "writeSmall">, identity: Identity): Promise<void> {
  const text = JSON.stringify({ ...identity, crc: checksumOf(identity) });
  const bytes = new TextEncoder().encode(text + "\n");
  for (const name of IDENTITY_FILES) await disk.writeSmall(name, bytes);
}

function checksumOf(identity: Identity): number {
  const bytes = new TextEncoder().encode(JSON.stringify(identity));
  return crc32cByTables(bytes, 0, bytes.length, 0);
}

/** Persists changes to the identity. Writes are serialized, and the last one wins. */
export class IdentityFile {
  readonly identity: Identity;
  readonly #disk: Pick<Disk, "writeSmall">;
  readonly #saving = new SerialTasks();

  constructor(disk: Pick<Disk, "writeSmall">, identity: Identity) {
    this.#disk = disk;
    this.identity = identity;
  }

  /** Resolves when the current identity is durable. */
  save(): Promise<void> {
    return this.#saving.run(() => saveIdentity(this.#disk, this.identity));
  }

  /** Resolves when all earlier saves have succeeded or failed. */
  settled(): Promise<void> {
    return this.#saving.run(() => Promise.resolve());
  }
}

/**
 * Decodes an identity file. Returns an error if it is corrupt.
 *
 * @throws {ForeignDirectoryError} if it is intact but has an unsupported format.
 */
function decode(bytes: Uint8Array | null, name: string): Identity | ForeignDirectoryError | null {
  if (bytes === null) return null;
  let identity: Identity;
  let crc: unknown;
  try {
    const stored: Identity & { crc?: unknown } = JSON.parse(new TextDecoder().decode(bytes));
    ({ crc, ...identity } = stored);
  } catch {
    return new UnusableDirectoryError(
      `${name} in the data directory is corrupt or was written by another program: it is not JSON. ${RESTORE_TEXT}`,
    );
  }
  const expected = checksumOf(identity);
  if (crc !== expected) {
    return new UnusableDirectoryError(
      `${name} in the data directory is corrupt: its checksum is ${crc}, expected ${expected}. ${RESTORE_TEXT}`,
    );
  }
  if (identity.format <= METADATA_FORMAT) return identity;
  throw new ForeignDirectoryError(
    `the data directory has metadata version ${identity.format}, but this release supports at most ${METADATA_FORMAT}. ` +
      "A newer release created the cluster or finalized its upgrade: upgrade this node. The data was not changed",
  );
}

/**
 * @throws {ForeignDirectoryError} if the directory belongs to another node, or must not be used.
 */
function validateIdentity(identity: Identity, nodeId: number): void {
  // ⛔ After an unfinished restore, the node would serve incomplete data and reuse the offsets of
  // the missing messages.
  if (identity.restoring !== undefined) {
    throw new ForeignDirectoryError(
      "a restore into the data directory has not finished. If the cluster runs on other nodes, empty the directory " +
        "and replace this node. Otherwise resume it with the same walrus restore command or --bootstrap value",
    );
  }
  if (identity.nodeId !== nodeId) {
    throw new ForeignDirectoryError(
      `the data directory belongs to node ${identity.nodeId}, not ${nodeId}: ` +
        `use --node-id ${identity.nodeId} or another --data-dir`,
    );
  }
  // ⛔ The directory's data loss is permanent, even if no peer can detect it any more.
  if (identity.unfit !== undefined) {
    throw new UnusableDirectoryError(`${identity.unfit}.`, { nodeId });
  }
}
