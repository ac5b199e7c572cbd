/**
 * A node's identity, in a small file beside its data: `node.json`. `node.copy` has the same content, in case the first
 * one is missing or damaged.
 *
 * | key | value |
 * | --- | ----- |
 * | `format` | {@link IDENTITY_FORMAT}. Others are refused |
 * | `nodeId` | as given by `--node-id` when the directory was made |
 * | `incarnation` | UUID made with the directory |
 * | `clusterId` | UUID of the cluster; null until the node has created or joined one |
 * | `secret` | what the members prove to each other (cluster_keys.ts); missing: the node has no cluster yet |
 * | `rotation` | the rotation that brought `secret`, in Base64 (sealed_secret.ts); missing: it is the first one |
 * | `nodeKey` | {current, previous, isRegistered}: private keys that decrypt the next secret (node_secret.ts) |
 * | `isBootstrapNode` | whether this node created the cluster, and may begin its Raft log |
 * | `peers` | [{id, host, port}]: where the other nodes were last, so that a restart finds them |
 * | `runs` | the directory's past node epochs (rpc/node_epochs.ts) |
 * | `hadUsers` | whether the cluster has users. After a start, the node serves nobody without a login until it has heard that there are none. Missing: false |
 * | `unfit` | why no process may use the directory any more; usually missing |
 * | `restoring` | the cluster and the moment that `walrus restore` is writing here; missing when it has finished |
 * | `awaitsBucket` | a restore has written it, and the node was never started with a bucket since; otherwise missing |
 * | `crc` | CRC-32C of this object's JSON without this key: a corrupt id must not look like another cluster's |
 *
 * @module
 */

import { type Disk, DiskError, type Random } from "../../../world/mod.ts";
import {
  crc32cByTables,
  ForeignDirectoryError,
  isStoreFile,
  preserveDirectoryAdvice,
} from "../../../storage/mod.ts";
import { SerialTasks } from "../../common/mod.ts";
import type { NodeInfo } from "../../metadata/mod.ts";
import { NO_PAST_NODE_EPOCHS, type PastNodeEpochs } from "../../rpc/node_epochs.ts";
import { newKey } from "./sealed_secret.ts";

const FILE_NAME = "node.json";
const COPY_NAME = "node.copy";
/** Names of both files, in the order in which they are written. */
export const IDENTITY_FILES: readonly string[] = [COPY_NAME, FILE_NAME];
const RESTORE_TEXT =
  `Restore ${FILE_NAME} or its copy ${COPY_NAME} from a backup. Without one, replace the node where others have its ` +
  `data, or print the messages (walrus dump) and put them into a new node`;
/** Raise it when a key changes its meaning. */
const IDENTITY_FORMAT = 1;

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

/**
 * Updates the addresses `before` with those in metadata. Nodes that metadata doesn't know yet, while this node catches
 * up, stay. Removed ones don't.
 */
export function peersNow(
  before: readonly PeerAddress[],
  registered: readonly PeerAddress[],
  gone: readonly number[],
): PeerAddress[] {
  const book = new Map([...before, ...registered].map((peer) => [peer.id, peer]));
  for (const id of gone) book.delete(id);
  return [...book.values()];
}

/** The content of `node.json`. */
export interface Identity {
  format: number;
  nodeId: number;
  incarnation: string;
  clusterId: string | null;
  secret?: string;
  rotation?: string;
  nodeKey: { current: string; previous: string | null; isRegistered: boolean };
  isBootstrapNode: boolean;
  peers: PeerAddress[];
  runs: PastNodeEpochs;
  hadUsers?: boolean;
  unfit?: string;
  restoring?: string;
  awaitsBucket?: boolean;
}

/**
 * Reads the directory's identity, or makes a new one in an empty directory. The incarnation is durable before any other
 * node learns of it: a node that dies while it joins comes back as the same one.
 *
 * @throws {ForeignDirectoryError} for another node's directory, another format, or if both files are damaged.
 */
export async function openIdentity(
  disk: Disk,
  nodeId: number,
  random: Random,
): Promise<IdentityFile> {
  const found = await readIdentity(disk);
  // The node id may change until the directory belongs to a cluster.
  if (found !== null && (found.clusterId !== null || found.nodeId === nodeId)) {
    mustBeUsable(found, nodeId);
    return new IdentityFile(disk, found);
  }
  const identity = newIdentity(nodeId, random);
  await saveIdentity(disk, identity);
  return new IdentityFile(disk, identity);
}

/** The identity of a directory that belongs to no cluster yet. */
export function newIdentity(nodeId: number, random: Random): Identity {
  return {
    format: IDENTITY_FORMAT,
    nodeId,
    incarnation: random.uuid(),
    clusterId: null,
    nodeKey: { current: newKey(random), previous: null, isRegistered: false },
    isBootstrapNode: false,
    peers: [],
    runs: NO_PAST_NODE_EPOCHS,
  };
}

/** Makes the node the first one of a new cluster. */
export function bootstrapCluster(identity: Identity, random: Random): void {
  identity.clusterId = random.uuid();
  identity.secret = newKey(random);
  identity.isBootstrapNode = true;
}

/** Reads the files; `null` in a new directory. @throws {ForeignDirectoryError} */
export async function readIdentity(disk: Disk): Promise<Identity | null> {
  const whole: Identity[] = [];
  let damage: ForeignDirectoryError | null = null;
  for (const name of IDENTITY_FILES) {
    const read = decode(await readUnlessLost(disk, name), name);
    if (read instanceof ForeignDirectoryError) damage = read;
    else if (read !== null) whole.push(read);
  }
  // The last file was written last. ⛔ If either has `unfit`, the directory must not be used.
  const identity = whole.find(({ unfit }) => unfit !== undefined) ?? whole.at(-1);
  if (identity !== undefined) return identity;
  if (damage !== null) throw damage;
  const data = (await disk.list()).find(({ name }) => isStoreFile(name));
  if (data === undefined) return null;
  throw new ForeignDirectoryError(
    `${FILE_NAME} is missing from the data directory, which holds data (${data.name}): its node is unknown. ` +
      RESTORE_TEXT,
  );
}

/** An unreadable sector counts as damage. */
async function readUnlessLost(disk: Disk, name: string): Promise<Uint8Array | null> {
  try {
    return await disk.readSmall(name);
  } catch (error) {
    if (error instanceof DiskError && error.code === "Io") return new Uint8Array(0);
    throw error;
  }
}

/** Replaces both files, each atomically and durably. */
async function saveIdentity(disk: Disk, identity: Identity): Promise<void> {
  const text = JSON.stringify({ ...identity, crc: checksumOf(identity) });
  const bytes = new TextEncoder().encode(text + "\n");
  for (const name of IDENTITY_FILES) await disk.writeSmall(name, bytes);
}

function checksumOf(identity: Identity): number {
  const bytes = new TextEncoder().encode(JSON.stringify(identity));
  return crc32cByTables(bytes, 0, bytes.length, 0);
}

/** Saves changes of the identity: one write at a time, the last one wins. */
export class IdentityFile {
  readonly identity: Identity;
  readonly #disk: Disk;
  readonly #saving = new SerialTasks();

  constructor(disk: Disk, identity: Identity) {
    this.#disk = disk;
    this.identity = identity;
  }

  /** Resolves when the present identity is durable. */
  save(): Promise<void> {
    return this.#saving.run(() => saveIdentity(this.#disk, this.identity));
  }
}

/**
 * Returns an error if the bytes are damaged. @throws {ForeignDirectoryError} if they are intact, but of another format.
 */
function decode(bytes: Uint8Array | null, name: string): Identity | ForeignDirectoryError | null {
  if (bytes === null) return null;
  let identity: Identity;
  let crc: unknown;
  try {
    const stored: Identity & { crc?: unknown } = JSON.parse(new TextDecoder().decode(bytes));
    ({ crc, ...identity } = stored);
  } catch {
    return new ForeignDirectoryError(
      `${name} in the data directory is damaged or another program's: it is not JSON. ${RESTORE_TEXT}`,
    );
  }
  const expected = checksumOf(identity);
  if (crc !== expected) {
    return new ForeignDirectoryError(
      `${name} in the data directory is damaged: its checksum is ${crc}, not ${expected}. ${RESTORE_TEXT}`,
    );
  }
  if (identity.format === IDENTITY_FORMAT) return identity;
  throw new ForeignDirectoryError(
    `the data directory has format ${identity.format}, this program reads ${IDENTITY_FORMAT}`,
  );
}

/** @throws {ForeignDirectoryError} if the directory belongs to another node, or must not be used. */
function mustBeUsable(identity: Identity, nodeId: number): void {
  // ⛔ It would serve a part of the data, and give the offsets of the rest to new messages.
  if (identity.restoring !== undefined) {
    throw new ForeignDirectoryError(
      "a restore into the data directory has not finished: run the same walrus restore again. " +
        "It keeps what it has downloaded",
    );
  }
  if (identity.nodeId !== nodeId) {
    throw new ForeignDirectoryError(
      `the data directory belongs to node ${identity.nodeId}, not ${nodeId}: ` +
        `use --node-id ${identity.nodeId} or another --data-dir`,
    );
  }
  // ⛔ What the directory has forgotten is lost, even if no other node can notice it any more.
  if (identity.unfit !== undefined) {
    throw new ForeignDirectoryError(`${identity.unfit}. ${preserveDirectoryAdvice(nodeId)}`);
  }
}
