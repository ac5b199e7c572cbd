/**
 * A directory as a bucket: one file for each object. Several machines may share it.
 *
 * A file is written in `.unfinished/`, synced, and then gets its name. So an object appears whole or not at all.
 *
 * ⛔ U2. Nothing in the directory leads out of it. Every call reaches its file through `pinned_path.ts`, which follows no symbolic
 * link and opens only regular files. No existing file is ever written, so a hard link changes nothing outside. Files with
 * hard links are read, since snapshots by `cp -al` or `rsync --link-dest` consist of them.
 *
 * @module
 */

import { rmdir } from "node:fs/promises";
import { resolve } from "node:path";
import {
  checkObjectName,
  FOLDERS_MAX,
  isObjectName,
  type ObjectBody,
  type ObjectBytes,
  type ObjectHead,
  type ObjectInfo,
  type ObjectPage,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  PAGE_OBJECTS_MAX,
  placeOf,
} from "../object_store.ts";
import { IrregularFileError, LinkedFolderError, PinnedFolder } from "./pinned_path.ts";

/** The folder in which files are written before they get their names. */
export const UNFINISHED = ".unfinished";
/** The names that this store gives to files there. It removes no others. */
const UNFINISHED_NAME = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** Maximum number of entries in a folder. A list holds all their names in memory. */
const FOLDER_ENTRIES_MAX = 1_000_000;
/** A file there that nobody has written to for so long was left by a crash, milliseconds. */
const ABANDONED_MS = 3_600_000;
/** A long file is synced after so many bytes: one sync of a gigabyte would stall others on that disk. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;
const COPY_CHUNK_BYTES = 1024 * 1024;
/** Objects have everybody's messages, and what proves the passwords of users. */
const FILE_MODE = 0o660;
const OWNER_MODE = 0o600;
const FOLDER_MODE = 0o770;
/** How often a name is given again, because a `delete` has removed its empty folder in between. */
const NAMING_ATTEMPTS = 5;

/** The directory must exist: if a disk isn't mounted, the backup must not land on the one below it. */
export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #root: string;
  /**
   * The folders at the top that have had an object. ⛔ One that vanishes is neither empty nor made again: its disk
   * was unmounted, and what is written now would be hidden by the next mount.
   */
  readonly #tops = new Set<string>();
  #cleanedUpMs = -Infinity;

  constructor(path: string) {
    this.#root = resolve(path);
    this.url = `file://${this.#root}`;
  }

  async put(name: string, body: ObjectBody, { isCreateOnly = false } = {}): Promise<void> {
    await this.#write(name, body, { isCreateOnly, mode: FILE_MODE });
  }

  async get(name: string, range: ObjectRange): Promise<ObjectBytes> {
    using file = await this.#openObject(name);
    return await this.#doing("read", name, async () => {
      const { size } = await file.stat();
      const { start, end } = placeOf(range, { name, lengthBytes: size });
      const bytes = new Uint8Array(end - start);
      if (bytes.length > 0) await file.seek(start, Deno.SeekMode.Start);
      for (let at = 0; at < bytes.length;) {
        const count = await file.read(bytes.subarray(at));
        if (count === null) throw new Error("the file has become shorter");
        at += count;
      }
      return { bytes, lengthBytes: size };
    });
  }

  async head(name: string): Promise<ObjectHead | null> {
    const { entry, parts } = splitName(name);
    const info = await this.#doing("look at", name, async () => {
      await using chain = await this.#openChain(parts);
      return infoOf(name, await Deno.lstat(chain.last.pathOf(entry)));
    }).catch(nullIfMissing);
    if (info !== null) this.#tops.add(topOf(name));
    return info && { ...info, crc32c: null };
  }

  async list(prefix: string, { after = "" } = {}): Promise<ObjectPage> {
    const objects: ObjectInfo[] = [];
    const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    for await (const object of this.#walk(folder, { prefix, after })) {
      if (objects.length === PAGE_OBJECTS_MAX) return { objects, hasMore: true };
      objects.push(object);
    }
    return { objects, hasMore: false };
  }

  async folders(folder: string): Promise<string[]> {
    await using chain = await this.#openForList(folder);
    const all = chain === null ? [] : await this.#namesIn(folder, chain.last);
    const names = all.filter((name) => name.endsWith("/"));
    if (names.length > FOLDERS_MAX) {
      throw new ObjectStoreError(
        "invalid",
        `${this.url}/${folder} has over ${FOLDERS_MAX} folders`,
      );
    }
    return names.map((name) => name.slice(folder.length, -1));
  }

  async delete(name: string): Promise<void> {
    const { entry, parts } = splitName(name);
    await using chain = await this.#doing("delete", name, () => this.#openChain(parts)).catch(
      nullIfMissing,
    );
    if (chain === null) return;
    await this.#doing("delete", name, () => Deno.remove(chain.last.pathOf(entry))).catch(
      nullIfMissing,
    );
    try {
      for (let depth = parts.length - 1; depth >= 0; depth--) {
        await rmdir(chain.folders[depth]!.pathOf(parts[depth]!));
      }
      this.#tops.delete(topOf(name));
    } catch {
      // The folder isn't empty.
    }
  }

  async deleteMany(names: readonly string[]): Promise<void> {
    for (const name of names) await this.delete(name);
  }

  async copy(from: string, to: string): Promise<void> {
    using file = await this.#openObject(from);
    const { nlink } = await this.#doing("read", from, () => file.stat());
    const memory = new Uint8Array(COPY_CHUNK_BYTES);
    const read = () => this.#doing("read", from, () => file.read(memory));
    async function* pieces() {
      for (let count; (count = await read()) !== null;) yield memory.subarray(0, count);
    }
    // ⛔ A hard link may name a private file of this node. Its copy must not be readable for whoever made the link.
    const mode = (nlink ?? 1) > 1 ? OWNER_MODE : FILE_MODE;
    await this.#write(to, pieces(), { isCreateOnly: false, mode });
  }

  /** The time of a new file, which the file server sets. So the directory must be writable. */
  nowMs(): Promise<number> {
    return this.#withNewFile({ name: UNFINISHED, mode: FILE_MODE }, async (file) => {
      return (await this.#doing("look at", UNFINISHED, () => file.stat())).mtime!.getTime();
    });
  }

  /** Opens the root, and then each of these folders in the one before. */
  async #openChain(parts: readonly string[], { creates = false } = {}): Promise<FolderChain> {
    const chain = new FolderChain(await PinnedFolder.openRoot(this.#root));
    try {
      for (const [depth, part] of parts.entries()) {
        const isKnown = depth === 0 && this.#tops.has(part);
        if (creates && !isKnown) await makeFolder(chain.last.pathOf(part));
        chain.folders.push(await chain.last.openFolder(part));
      }
      return chain;
    } catch (error) {
      await chain[Symbol.asyncDispose]();
      throw error;
    }
  }

  #openObject(name: string): Promise<Deno.FsFile> {
    const { entry, parts } = splitName(name);
    return this.#doing("read", name, async () => {
      await using chain = await this.#openChain(parts);
      return await chain.last.openFile(entry);
    });
  }

  /** `folder` is empty or ends with a slash. `null`: it doesn't exist. */
  #openForList(folder: string): Promise<FolderChain | null> {
    if (folder !== "") checkObjectName(folder.slice(0, -1));
    const parts = folder.split("/").slice(0, -1);
    return this.#doing("list", folder, () => this.#openChain(parts)).catch(nullIfMissing);
  }

  async #write(
    name: string,
    body: ObjectBody,
    { isCreateOnly, mode }: { isCreateOnly: boolean; mode: number },
  ): Promise<void> {
    checkObjectName(name);
    await this.#withNewFile({ name, mode }, async (file, unfinished) => {
      let unsyncedBytes = 0;
      for await (const piece of body instanceof Uint8Array ? [body] : body) {
        await this.#doing("write", name, async () => {
          for (let at = 0; at < piece.length;) at += await file.write(piece.subarray(at));
          if ((unsyncedBytes += piece.length) < SYNC_EVERY_BYTES) return;
          unsyncedBytes = 0;
          await file.syncData();
        });
      }
      await this.#doing("write", name, async () => {
        await file.sync();
        await this.#giveName(unfinished, { name, isCreateOnly });
        this.#tops.add(topOf(name));
      });
    });
  }

  /** Runs `work` with a new file, which is removed afterwards. */
  async #withNewFile<T>(
    { mode, name }: { name: string; mode: number },
    work: (file: Deno.FsFile, path: string) => Promise<T>,
  ): Promise<T> {
    await using chain = await this.#doing(
      "write",
      name,
      () => this.#openChain([UNFINISHED], { creates: true }),
    );
    const path = chain.last.pathOf(crypto.randomUUID());
    const file = await this.#doing(
      "write",
      name,
      () => Deno.open(path, { write: true, createNew: true, mode }),
    );
    try {
      await this.#maybeCleanUp(chain.last, file).catch(() => {}); // another node does the same
      return await work(file, path);
    } finally {
      file.close();
      await Deno.remove(path).catch(() => {}); // it may have its name by now
    }
  }

  async #maybeCleanUp(folder: PinnedFolder, newFile: Deno.FsFile): Promise<void> {
    if (performance.now() - this.#cleanedUpMs < ABANDONED_MS) return;
    this.#cleanedUpMs = performance.now();
    const nowMs = (await newFile.stat()).mtime!.getTime();
    for await (const { name } of Deno.readDir(folder.path)) {
      if (!UNFINISHED_NAME.test(name)) continue;
      const { isFile, mtime } = await Deno.lstat(folder.pathOf(name));
      if (isFile && nowMs - mtime!.getTime() > ABANDONED_MS) await Deno.remove(folder.pathOf(name));
    }
  }

  async #giveName(
    unfinished: string,
    { isCreateOnly, name }: { name: string; isCreateOnly: boolean },
  ): Promise<void> {
    const { entry, parts } = splitName(name);
    for (let attempt = 1;; attempt++) {
      try {
        await using chain = await this.#openChain(parts, { creates: true });
        const path = chain.last.pathOf(entry);
        await (isCreateOnly ? link(unfinished, path) : Deno.rename(unfinished, path));
        // All of them: whoever has made one may not have synced it yet.
        for (const folder of chain.folders) await folder.sync();
        return;
      } catch (error) {
        if ((error as { code?: string }).code !== "ENOENT" || attempt === NAMING_ATTEMPTS) {
          throw error;
        }
        await this.#forgetIfDeleted(topOf(name));
      }
    }
  }

  async *#walk(
    folder: string,
    wanted: { prefix: string; after: string },
  ): AsyncGenerator<ObjectInfo> {
    const { after, prefix } = wanted;
    await using chain = await this.#openForList(folder);
    if (chain === null) return;
    // Otherwise deep folders would hold a number of descriptors that is quadratic in their depth.
    await chain.closeParents();
    for (const name of await this.#namesIn(folder, chain.last)) {
      if (!name.startsWith(prefix)) continue;
      if (name.endsWith("/")) {
        if (name > after || after.startsWith(name)) yield* this.#walk(name, wanted);
      } else if (name > after) {
        const path = chain.last.pathOf(name.slice(folder.length));
        const found = await this.#doing("look at", name, () => Deno.lstat(path)).catch(
          nullIfMissing,
        );
        const info = found && infoOf(name, found);
        if (info !== null) yield info;
      }
    }
  }

  /** Whole names, in order. Those of folders end with a slash. */
  async #namesIn(folder: string, opened: PinnedFolder): Promise<string[]> {
    const names: string[] = [];
    await this.#doing("list", folder, async () => {
      for await (const { isDirectory, name } of Deno.readDir(opened.path)) {
        if (isObjectName(folder + name)) names.push(`${folder}${name}${isDirectory ? "/" : ""}`);
        if (names.length <= FOLDER_ENTRIES_MAX) continue;
        throw new ObjectStoreError(
          "invalid",
          `${this.url}/${folder} has over ${FOLDER_ENTRIES_MAX} entries`,
        );
      }
    }).catch(nullIfMissing);
    return names.sort();
  }

  /** An unmounted disk takes all folders with it. So a folder that has vanished beside another known one was deleted. */
  async #forgetIfDeleted(top: string): Promise<void> {
    const exists = (folder: string) => isDirectory(resolve(this.#root, folder));
    const others = [...this.#tops].filter((other) => other !== top && other !== "");
    if (!this.#tops.has(top) || others.length === 0 || await exists(top)) return;
    if ((await Promise.all(others.map(exists))).includes(true)) this.#tops.delete(top);
  }

  /** Turns the errors of `work` into those of a store. */
  async #doing<T>(verb: string, name: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (error instanceof ObjectStoreError) throw error;
      const { code, message } = error as Error & { code?: string };
      // The system's messages end with a path in /proc, which tells the reader nothing.
      const reason = message.replace(/^E[A-Z]+: /, "").split(/ \(os error|, \w+ '/)[0];
      const text = `can't ${verb} ${this.url}/${name}: ${reason}`;
      if (error instanceof LinkedFolderError) throw new ObjectStoreError("denied", text);
      if (error instanceof IrregularFileError || code === "ENAMETOOLONG") {
        throw new ObjectStoreError("invalid", text);
      }
      if (code === "ENOENT" || code === "ENOTDIR") {
        await this.#forgetIfDeleted(topOf(name));
        const needed = resolve(this.#root, this.#tops.has(topOf(name)) ? topOf(name) : "");
        if (!await isDirectory(needed)) {
          throw new ObjectStoreError("noBucket", `there is no directory ${needed}`);
        }
        if (verb !== "write") throw new ObjectStoreError("missing", text);
      }
      if (error instanceof Deno.errors.AlreadyExists) throw new ObjectStoreError("exists", text);
      const isDenied = code === "EROFS" || code === "EACCES" ||
        error instanceof Deno.errors.PermissionDenied;
      throw new ObjectStoreError(isDenied ? "denied" : "unavailable", text);
    }
  }
}

/** The open folders of a path, from the root down. */
class FolderChain implements AsyncDisposable {
  readonly folders: PinnedFolder[];

  constructor(root: PinnedFolder) {
    this.folders = [root];
  }

  get last(): PinnedFolder {
    return this.folders.at(-1)!;
  }

  async closeParents(): Promise<void> {
    for (const folder of this.folders.splice(0, this.folders.length - 1)) {
      await folder[Symbol.asyncDispose]();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.closeParents();
    await this.last[Symbol.asyncDispose]();
  }
}

/** The folders of an object's name, and its last part. @throws {ObjectStoreError} `invalid` */
function splitName(name: string): { parts: string[]; entry: string } {
  checkObjectName(name);
  const parts = name.split("/");
  return { entry: parts.pop()!, parts };
}

/** The first folder of a name; empty if it has none. */
function topOf(name: string): string {
  return name.includes("/") ? name.split("/")[0]! : "";
}

/** `null`: it is no regular file, so it is no object. */
function infoOf(name: string, { isFile, mtime, size }: Deno.FileInfo): ObjectInfo | null {
  return isFile
    ? { name, lengthBytes: size, modifiedMs: mtime!.getTime(), isArchived: false }
    : null;
}

function nullIfMissing(error: ObjectStoreError): null {
  if (error.kind === "missing") return null;
  throw error;
}

function isDirectory(path: string): Promise<boolean> {
  return Deno.stat(path).then((info) => info.isDirectory, () => false);
}

async function makeFolder(path: string): Promise<void> {
  await Deno.mkdir(path, { mode: FOLDER_MODE }).catch((error) => {
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
  });
}

/** Gives a file a name that isn't taken. File systems without hard links (SMB, FAT) can't do that in one step. */
async function link(from: string, to: string): Promise<void> {
  try {
    await Deno.link(from, to);
  } catch (error) {
    if (error instanceof Deno.errors.AlreadyExists) throw error;
    if (await Deno.lstat(to).catch(() => null)) throw new Deno.errors.AlreadyExists("File exists");
    await Deno.rename(from, to);
  }
}
