/**
 * Tells whose data a directory contains, so that no program changes another one's.
 *
 * A node and the library use the same storage engine and the same file names, and neither writes a
 * marker. The first row that applies decides:
 *
 * | The directory has                                       | Owner   |
 * | ------------------------------------------------------- | ------- |
 * | the identity of a node that belongs to a cluster        | node    |
 * | a log that is not a topic of the library                | node    |
 * | a topic of the library                                  | library |
 * | the identity of a node that has not joined yet          | node    |
 * | an intact store without logs, and no file of a node     | library |
 *
 * @module
 */

import * as fs from "node:fs";
import { DiskError } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { ForeignDirectoryError } from "../common/mod.ts";
import { hasIndex, openDisk, type RealDisk } from "../disk/mod.ts";
import { TEMPORARY_SUFFIX } from "../disk/small_files.ts";
import { CATALOG_LOG_ID, CHECKPOINT_NAMES, dataFileNumber, isCheckpoint } from "../layout/mod.ts";
import { IDENTITY_FILES, isStoreFile } from "../layout/store_files.ts";
import { readCheckpoint } from "../recovery/mod.ts";
import { StoreRemains, UNNAMED_LOG_PREFIX } from "../recovery/store_remains.ts";
import { isTopicLog } from "./topic.ts";

/**
 * Returns the program that has made a directory's data. Writes nothing.
 *
 * @returns `null` if there is no data, or it is too damaged to tell. Opening it reports the damage.
 * @throws {DiskError} `Locked` if a program has the directory open.
 */
export async function ownerOf(directory: string): Promise<"node" | "library" | null> {
  const identities = await Promise.all(IDENTITY_FILES.map((name) => readText(directory, name)));
  if (identities.some((text) => /"incarnation":.*"clusterId":"/.test(text))) return "node";
  const names = await hasIndex(directory) ? await readLogNames(directory) : null;
  if (names !== null && names.length > 0) return names.every(isTopicLog) ? "library" : "node";
  if (identities.some((text) => text.includes('"incarnation":'))) return "node";
  const hasNodeFile = [...IDENTITY_FILES, "owner.token"].some((name) =>
    fs.existsSync(`${directory}/${name}`)
  );
  return names === null || hasNodeFile ? null : "library";
}

/**
 * Checks that the library may open the directory, or create a store in it. Writes nothing.
 *
 * ⛔ The library would take a node's logs for topics, and delete their messages as consumed.
 *
 * @throws {ForeignDirectoryError | DiskError}
 */
export async function requireLibraryDirectory(directory: string): Promise<void> {
  if (await ownerOf(directory) === "node") {
    throw new ForeignDirectoryError(
      `${directory} is the data directory of a Walrus node, which the library can't open. Nothing was changed. ` +
        "To read its messages, start the node and use a client, or run walrus dump with --data-dir.",
    );
  }
  const name = await findForeignFile(directory);
  if (name === undefined) return;
  throw new ForeignDirectoryError(
    `${directory} contains no log, and a new one would overwrite the file ${name}. Nothing was changed. ` +
      "Choose another dataDir, or move that file.",
  );
}

/** Returns another program's file that a new store would overwrite or delete. */
async function findForeignFile(directory: string): Promise<string | undefined> {
  if (await hasIndex(directory)) return undefined;
  const entries = await fs.promises.readdir(directory, { withFileTypes: true }).catch(() => []);
  const names = entries.filter((entry) => !entry.isDirectory()).map(({ name }) => name);
  // This may be a store that has lost its checkpoints. Opening it fails, and explains that.
  if (names.some((name) => dataFileNumber(name) !== null)) return undefined;
  // A store's first file is a checkpoint. A crash can leave its temporary file, perhaps unwritten.
  for (const name of CHECKPOINT_NAMES.map((checkpoint) => checkpoint + TEMPORARY_SUFFIX)) {
    const bytes = names.includes(name) ? await fs.promises.readFile(`${directory}/${name}`) : [];
    if (bytes.some((byte) => byte !== 0) && !isCheckpoint(new Uint8Array(bytes))) return name;
  }
  return names.find(isStoreFile);
}

/** Returns the names of some or all of a store's logs, or `null` if they are unknown. */
async function readLogNames(directory: string): Promise<string[] | null> {
  let disk: RealDisk | undefined;
  try {
    disk = await openDisk({ directory, isReadOnly: true, disableNativeIo: true });
    return await logNamesOn(disk);
  } catch (error) {
    if (error instanceof DiskError && error.code === "Locked") throw error;
    return null;
  } finally {
    await disk?.close();
  }
}

async function logNamesOn(disk: RealDisk): Promise<string[] | null> {
  const { logs } = (await readCheckpoint(disk, disk.crc32c))!.image;
  const names = logs.filter(({ id }) => id !== CATALOG_LOG_ID).map(({ name }) => name);
  if (names.length > 0) return names;
  // After a crash, the first logs may be only in the journal.
  const store = (await StoreRemains.open({ disk, clock: new RealClock(), crc: disk.crc32c }))!;
  await store.close();
  const named = [...store.logs.keys()].filter((name) => !name.startsWith(UNNAMED_LOG_PREFIX));
  return named.length > 0 || !store.isJournalDamaged ? named : null;
}

function readText(directory: string, name: string): Promise<string> {
  return fs.promises.readFile(`${directory}/${name}`, "utf8").catch(() => "");
}
