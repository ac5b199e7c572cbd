/**
 * An object store backed by a directory, with one file per object. Several hosts may share the
 * directory.
 *
 * A file is written in `.unfinished/`, synced and then renamed, so an object appears atomically.
 *
 * ⛔ No access escapes the directory (rule U2 in docs/internals/backup.md). Every call
 * resolves its path through `pinned_path.ts`, which follows no symbolic links and opens only
 * regular files. Existing files are never modified, so a hard link cannot affect outside files.
 * Hard-linked files are readable, because snapshots made by `cp -al` or `rsync --link-dest`
 * consist of them.
 *
 * @module
 */

import { rmdir } from "node:fs/promises";
import { resolve } from "node:path";
import {
  checkObjectName,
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
  PREFIXES_MAX,
  resolveRange,
} from "../object_store.ts";
import { IrregularFileError, LinkedDirectoryError, PinnedDirectory } from "./pinned_path.ts";

/** The directory for temporary files. */
export const UNFINISHED = ".unfinished";
/** Pattern of this store's temporary file names. Cleanup removes no other files. */
const TEMPORARY_NAME = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** Maximum number of entries in a directory. A listing holds all their names in memory. */
const DIRECTORY_ENTRIES_MAX = 1_000_000;
/**
 * Age at which an unmodified temporary file is considered left over from a crash, in milliseconds.
 */
const ABANDONED_MS = 3_600_000;
/**
 * Sync interval for large files, in bytes. Syncing a gigabyte in one call would stall other users
 * of the disk.
 */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;
const COPY_CHUNK_BYTES = 1024 * 1024;
/** Not world-readable, because objects contain all messages and the users' password hashes. */
const FILE_MODE = 0o660;
const OWNER_MODE = 0o600;
const DIRECTORY_MODE = 0o770;
/**
 * Maximum number of rename attempts. A concurrent `delete` may remove the empty target directory.
 */
const RENAME_ATTEMPTS_MAX = 5;

/**
 * An object store in a directory. It never creates the root directory. If it did, a missing mount
 * would send the backup to the underlying disk.
 */
export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #root: string;
  /**
   * The top-level directories that are known to have had an object. ⛔ If such a directory
   * disappears, it is neither treated as empty nor re-created. Its disk may be unmounted. Objects
   * written now would land in the mount point's own directory, and the next mount would hide them.
   */
  readonly #topDirs = new Set<string>();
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
    return await this.#withStoreErrors("read", name, async () => {
      const { size } = await file.stat();
      const { start, end } = resolveRange(range, { name, lengthBytes: size });
      const bytes = new Uint8Array(end - start);
      if (bytes.length > 0) await file.seek(start, Deno.SeekMode.Start);
      for (let at = 0; at < bytes.length;) {
        const count = await file.read(bytes.subarray(at));
        if (count === null) throw new Error("the file was truncated during the read");
        at += count;
      }
      return { bytes, lengthBytes: size };
    });
  }

  async head(name: string): Promise<ObjectHead | null> {
    const { entry, parts } = splitName(name);
    const info = await this.#unlessMissing("stat", name, async () => {
      await using chain = await this.#openChain(parts);
      return infoOf(name, await Deno.lstat(chain.last.pathOf(entry)));
    });
    if (info !== null) this.#topDirs.add(topOf(name));
    return info && { ...info, crc32c: null };
  }

  async list(prefix: string, { after = "" } = {}): Promise<ObjectPage> {
    const objects: ObjectInfo[] = [];
    const directory = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    for await (const object of this.#walk(directory, { prefix, after })) {
      if (objects.length === PAGE_OBJECTS_MAX) return { objects, hasMore: true };
      objects.push(object);
    }
    return { objects, hasMore: false };
  }

  async prefixes(directory: string): Promise<string[]> {
    await using chain = await this.#openForList(directory);
    const all = chain === null ? [] : await this.#namesIn(directory, chain.last);
    const names = all.filter((name) => name.endsWith("/"));
    if (names.length > PREFIXES_MAX) {
      throw new ObjectStoreError(
        "invalid",
        `${this.url}/${directory} has more than ${PREFIXES_MAX} subdirectories`,
      );
    }
    return names.map((name) => name.slice(directory.length, -1));
  }

  async delete(name: string): Promise<void> {
    const { entry, parts } = splitName(name);
    await using chain = await this.#unlessMissing("delete", name, () => this.#openChain(parts));
    if (chain === null) return;
    await this.#unlessMissing("delete", name, () => Deno.remove(chain.last.pathOf(entry)));
    try {
      for (let depth = parts.length - 1; depth >= 0; depth--) {
        await rmdir(chain.directories[depth]!.pathOf(parts[depth]!));
      }
      this.#topDirs.delete(topOf(name));
    } catch {
      // The directory is not empty.
    }
  }

  async deleteMany(names: readonly string[]): Promise<void> {
    for (const name of names) await this.delete(name);
  }

  async copy(from: string, to: string): Promise<void> {
    using file = await this.#openObject(from);
    const { nlink } = await this.#withStoreErrors("read", from, () => file.stat());
    const memory = new Uint8Array(COPY_CHUNK_BYTES);
    const read = () => this.#withStoreErrors("read", from, () => file.read(memory));
    async function* chunks() {
      while (true) {
        const count = await read();
        if (count === null) break;
        yield memory.subarray(0, count);
      }
    }
    // ⛔ If the source has several hard links, make its copy readable only by the node's OS user.
    // An attacker could have linked one of the node's private files into this directory, in order
    // to read the copy.
    const mode = (nlink ?? 1) > 1 ? OWNER_MODE : FILE_MODE;
    await this.#write(to, chunks(), { isCreateOnly: false, mode });
  }

  /**
   * Returns the mtime that the file server assigns to a new file. The directory must be writable.
   */
  nowMs(): Promise<number> {
    return this.#withNewFile({ name: UNFINISHED, mode: FILE_MODE }, async (file) => {
      return (await this.#withStoreErrors("stat", UNFINISHED, () => file.stat())).mtime!.getTime();
    });
  }

  /** Opens the root, and then each path component relative to its parent. */
  async #openChain(parts: readonly string[], { creates = false } = {}): Promise<DirectoryChain> {
    const chain = new DirectoryChain(await PinnedDirectory.openRoot(this.#root));
    try {
      for (const [depth, part] of parts.entries()) {
        const isTracked = depth === 0 && this.#topDirs.has(part);
        if (creates && !isTracked) await makeDirectory(chain.last.pathOf(part));
        chain.directories.push(await chain.last.openDirectory(part));
      }
      return chain;
    } catch (error) {
      await chain[Symbol.asyncDispose]();
      throw error;
    }
  }

  #openObject(name: string): Promise<Deno.FsFile> {
    const { entry, parts } = splitName(name);
    return this.#withStoreErrors("read", name, async () => {
      await using chain = await this.#openChain(parts);
      return await chain.last.openFile(entry);
    });
  }

  /**
   * Opens a directory for listing, or returns `null` if it is missing. `directory` is empty or ends
   * with a slash.
   */
  #openForList(directory: string): Promise<DirectoryChain | null> {
    if (directory !== "") checkObjectName(directory.slice(0, -1));
    const parts = directory.split("/").slice(0, -1);
    return this.#unlessMissing("list", directory, () => this.#openChain(parts));
  }

  async #write(
    name: string,
    body: ObjectBody,
    { isCreateOnly, mode }: { isCreateOnly: boolean; mode: number },
  ): Promise<void> {
    checkObjectName(name);
    await this.#withNewFile({ name, mode }, async (file, temporaryPath) => {
      let unsyncedBytes = 0;
      for await (const chunk of body instanceof Uint8Array ? [body] : body) {
        await this.#withStoreErrors("write", name, async () => {
          for (let at = 0; at < chunk.length;) at += await file.write(chunk.subarray(at));
          unsyncedBytes += chunk.length;
          if (unsyncedBytes < SYNC_EVERY_BYTES) return;
          unsyncedBytes = 0;
          await file.syncData();
        });
      }
      await this.#withStoreErrors("write", name, async () => {
        await file.sync();
        await this.#publish(temporaryPath, { name, isCreateOnly });
        this.#topDirs.add(topOf(name));
      });
    });
  }

  /** Runs `work` with a temporary file, which is removed afterwards. */
  async #withNewFile<T>(
    { mode, name }: { name: string; mode: number },
    work: (file: Deno.FsFile, path: string) => Promise<T>,
  ): Promise<T> {
    await using chain = await this.#withStoreErrors(
      "write",
      name,
      () => this.#openChain([UNFINISHED], { creates: true }),
    );
    const path = chain.last.pathOf(crypto.randomUUID());
    const file = await this.#withStoreErrors(
      "write",
      name,
      () => Deno.open(path, { write: true, createNew: true, mode }),
    );
    try {
      await this.#maybeCleanUp(chain.last, file).catch(() => {}); // may race with another node
      return await work(file, path);
    } finally {
      file.close();
      await Deno.remove(path).catch(() => {}); // it may already have been renamed
    }
  }

  async #maybeCleanUp(directory: PinnedDirectory, newFile: Deno.FsFile): Promise<void> {
    if (performance.now() - this.#cleanedUpMs < ABANDONED_MS) return;
    this.#cleanedUpMs = performance.now();
    const nowMs = (await newFile.stat()).mtime!.getTime();
    for await (const { name } of Deno.readDir(directory.path)) {
      if (!TEMPORARY_NAME.test(name)) continue;
      const { isFile, mtime } = await Deno.lstat(directory.pathOf(name));
      if (isFile && nowMs - mtime!.getTime() > ABANDONED_MS) {
        await Deno.remove(directory.pathOf(name));
      }
    }
  }

  async #publish(
    temporaryPath: string,
    { isCreateOnly, name }: { name: string; isCreateOnly: boolean },
  ): Promise<void> {
    const { entry, parts } = splitName(name);
    for (let attempt = 1;; attempt++) {
      try {
        await using chain = await this.#openChain(parts, { creates: true });
        const path = chain.last.pathOf(entry);
        await (isCreateOnly ? link(temporaryPath, path) : Deno.rename(temporaryPath, path));
        // Sync every ancestor, because another writer may have created one without syncing it yet.
        for (const directory of chain.directories) await directory.sync();
        return;
      } catch (error) {
        if ((error as { code?: string }).code !== "ENOENT" || attempt === RENAME_ATTEMPTS_MAX) {
          throw error;
        }
        await this.#untrackIfDeleted(topOf(name));
      }
    }
  }

  async *#walk(
    directory: string,
    wanted: { prefix: string; after: string },
  ): AsyncGenerator<ObjectInfo> {
    const { after, prefix } = wanted;
    await using chain = await this.#openForList(directory);
    if (chain === null) return;
    // Close the parents. Otherwise the number of open descriptors would be quadratic in the
    // directory depth.
    await chain.closeParents();
    for (const name of await this.#namesIn(directory, chain.last)) {
      if (!name.startsWith(prefix)) continue;
      if (name.endsWith("/")) {
        if (name > after || after.startsWith(name)) yield* this.#walk(name, wanted);
      } else if (name > after) {
        const path = chain.last.pathOf(name.slice(directory.length));
        const found = await this.#unlessMissing("stat", name, () => Deno.lstat(path));
        const info = found && infoOf(name, found);
        if (info !== null) yield info;
      }
    }
  }

  /** Returns the sorted full names of a directory's entries. Subdirectories end with a slash. */
  async #namesIn(directory: string, opened: PinnedDirectory): Promise<string[]> {
    const names: string[] = [];
    await this.#unlessMissing("list", directory, async () => {
      for await (const { isDirectory, name } of Deno.readDir(opened.path)) {
        if (isObjectName(directory + name)) {
          names.push(`${directory}${name}${isDirectory ? "/" : ""}`);
        }
        if (names.length <= DIRECTORY_ENTRIES_MAX) continue;
        throw new ObjectStoreError(
          "invalid",
          `${this.url}/${directory} has more than ${DIRECTORY_ENTRIES_MAX} entries`,
        );
      }
    });
    return names.sort();
  }

  /**
   * Forgets the top-level directory `top` if someone has deleted it, so that it may be created
   * again. It counts as deleted if it is missing while another one still exists. An unmounted disk
   * would have taken all of them away.
   */
  async #untrackIfDeleted(top: string): Promise<void> {
    const exists = (directory: string) => isDirectory(resolve(this.#root, directory));
    const others = [...this.#topDirs].filter((other) => other !== top && other !== "");
    if (!this.#topDirs.has(top) || others.length === 0 || await exists(top)) return;
    if ((await Promise.all(others.map(exists))).includes(true)) this.#topDirs.delete(top);
  }

  /** Like {@link #withStoreErrors}, but returns `null` if the object or directory is missing. */
  #unlessMissing<T>(verb: string, name: string, work: () => Promise<T>): Promise<T | null> {
    return this.#withStoreErrors(verb, name, work).catch((error: ObjectStoreError) => {
      if (error.kind === "missing") return null;
      throw error;
    });
  }

  /** Runs `work`, and converts its errors to `ObjectStoreError`. */
  async #withStoreErrors<T>(verb: string, name: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (error instanceof ObjectStoreError) throw error;
      const { code, message } = error as Error & { code?: string };
      // Strip the path from the system's message. It points into /proc, and would not help the
      // operator.
      const reason = message.replace(/^E[A-Z]+: /, "").split(/ \(os error|, \w+ '/)[0];
      const text = `failed to ${verb} ${this.url}/${name}: ${reason}`;
      if (error instanceof LinkedDirectoryError) throw new ObjectStoreError("denied", text);
      if (error instanceof IrregularFileError || code === "ENAMETOOLONG") {
        throw new ObjectStoreError("invalid", text);
      }
      if (code === "ENOENT" || code === "ENOTDIR") {
        await this.#untrackIfDeleted(topOf(name));
        const requiredPath = resolve(this.#root, this.#topDirs.has(topOf(name)) ? topOf(name) : "");
        if (!await isDirectory(requiredPath)) {
          throw new ObjectStoreError("noBucket", `directory ${requiredPath} does not exist`);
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

/** The open directories of a path, starting at the root. */
class DirectoryChain implements AsyncDisposable {
  readonly directories: PinnedDirectory[];

  constructor(root: PinnedDirectory) {
    this.directories = [root];
  }

  get last(): PinnedDirectory {
    return this.directories.at(-1)!;
  }

  async closeParents(): Promise<void> {
    for (const directory of this.directories.splice(0, this.directories.length - 1)) {
      await directory[Symbol.asyncDispose]();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.closeParents();
    await this.last[Symbol.asyncDispose]();
  }
}

/**
 * Splits an object name into its directories and its file name.
 * @throws {ObjectStoreError} `invalid`
 */
function splitName(name: string): { parts: string[]; entry: string } {
  checkObjectName(name);
  const parts = name.split("/");
  return { entry: parts.pop()!, parts };
}

/** Returns the top-level directory of a name, or "" if it has none. */
function topOf(name: string): string {
  return name.includes("/") ? name.split("/")[0]! : "";
}

/** Returns `null` for anything other than a regular file. */
function infoOf(name: string, { isFile, mtime, size }: Deno.FileInfo): ObjectInfo | null {
  return isFile
    ? { name, lengthBytes: size, modifiedMs: mtime!.getTime(), isArchived: false }
    : null;
}

function isDirectory(path: string): Promise<boolean> {
  return Deno.stat(path).then((info) => info.isDirectory, () => false);
}

async function makeDirectory(path: string): Promise<void> {
  await Deno.mkdir(path, { mode: DIRECTORY_MODE }).catch((error) => {
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
  });
}

/**
 * Links a file to a name that must not exist. This is not atomic on file systems without hard links
 * (SMB, FAT).
 */
async function link(from: string, to: string): Promise<void> {
  try {
    await Deno.link(from, to);
  } catch (error) {
    if (error instanceof Deno.errors.AlreadyExists) throw error;
    if (await Deno.lstat(to).catch(() => null)) throw new Deno.errors.AlreadyExists("File exists");
    await Deno.rename(from, to);
  }
}
