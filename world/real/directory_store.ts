/**
 * A directory as a bucket: one file for each object. Several machines may share it.
 *
 * A file is written in `.unfinished/`, synced, and then gets its name. So an object appears whole or not at all.
 *
 * @module
 */

import { dirname, resolve } from "node:path";
import {
  checkObjectName,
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

const UNFINISHED = ".unfinished";
/** A file there that nobody has written to for so long was left by a crash, milliseconds. */
const ABANDONED_MS = 3_600_000;
/** A long file is synced after so many bytes: one sync of a gigabyte would stall others on that disk. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;
const COPY_PIECE_BYTES = 1024 * 1024;
/** Objects have everybody's messages, and what proves the passwords of users. */
const FILE_MODE = 0o660;
const FOLDER_MODE = 0o770;
/** How often a name is given again, because a `delete` has removed its empty folder in between. */
const NAMING_ATTEMPTS = 5;

/** The directory must exist: if a disk isn't mounted, the backup must not land on the one below it. */
export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #root: string;
  /**
   * The paths of folders at the top that have had an object. ⛔ One that vanishes is neither empty nor made again: its disk
   * was unmounted, and what is written now would be hidden by the next mount.
   */
  readonly #tops = new Set<string>();
  #tidiedMs = -Infinity;

  constructor(path: string) {
    this.#root = resolve(path);
    this.url = `file://${this.#root}`;
  }

  async put(name: string, body: ObjectBody, { isCreateOnly = false } = {}): Promise<void> {
    const path = this.#pathOf(name);
    await this.#withNewFile(name, async (file, unfinished) => {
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
        await this.#giveName(unfinished, { path, isCreateOnly });
        this.#tops.add(this.#topOf(name));
      });
    });
  }

  async get(name: string, range: ObjectRange): Promise<ObjectBytes> {
    const path = this.#pathOf(name);
    return await this.#doing("read", name, async () => {
      using file = await Deno.open(path);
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
    checkObjectName(name);
    const info = await this.#infoOf(name);
    if (info !== null) this.#tops.add(this.#topOf(name));
    return info && { ...info, crc32c: null };
  }

  async list(prefix: string, { after = "" } = {}): Promise<ObjectPage> {
    const objects: ObjectInfo[] = [];
    const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    for await (const name of this.#walk(folder, { prefix, after })) {
      if (objects.length === PAGE_OBJECTS_MAX) return { objects, hasMore: true };
      const info = await this.#infoOf(name);
      if (info !== null) objects.push(info);
    }
    return { objects, hasMore: false };
  }

  async folders(folder: string): Promise<string[]> {
    const names = await this.#namesIn(folder);
    return names.filter((name) => name.endsWith("/")).map((name) => name.slice(folder.length, -1));
  }

  async delete(name: string): Promise<void> {
    const path = this.#pathOf(name);
    await this.#doing("delete", name, () => Deno.remove(path)).catch(nullIfMissing);
    try {
      for (let at = dirname(path); at !== this.#root; at = dirname(at)) {
        await Deno.remove(at);
        this.#tops.delete(at);
      }
    } catch {
      // The folder isn't empty.
    }
  }

  async copy(from: string, to: string): Promise<void> {
    const path = this.#pathOf(from);
    using file = await this.#doing("read", from, () => Deno.open(path));
    const memory = new Uint8Array(COPY_PIECE_BYTES);
    const read = () => this.#doing("read", from, () => file.read(memory));
    async function* pieces() {
      for (let count; (count = await read()) !== null;) yield memory.subarray(0, count);
    }
    await this.put(to, pieces());
  }

  /** The time of a new file, which the file server sets. So the directory must be writable. */
  nowMs(): Promise<number> {
    return this.#withNewFile(UNFINISHED, async (file) => {
      return (await this.#doing("look at", UNFINISHED, () => file.stat())).mtime!.getTime();
    });
  }

  #pathOf(name: string): string {
    checkObjectName(name);
    return `${this.#root}/${name}`;
  }

  #topOf(name: string): string {
    return name.includes("/") ? `${this.#root}/${name.split("/")[0]}` : this.#root;
  }

  /** Runs `work` with a new file, which is removed afterwards. */
  async #withNewFile<T>(
    name: string,
    work: (file: Deno.FsFile, path: string) => Promise<T>,
  ): Promise<T> {
    const folder = `${this.#root}/${UNFINISHED}`;
    const path = `${folder}/${crypto.randomUUID()}`;
    const file = await this.#doing("write", name, async () => {
      await makeFolder(folder);
      return await Deno.open(path, { write: true, createNew: true, mode: FILE_MODE });
    });
    try {
      await this.#maybeTidy(folder, file).catch(() => {}); // another node does the same
      return await work(file, path);
    } finally {
      file.close();
      await Deno.remove(path).catch(() => {}); // it may have its name by now
    }
  }

  async #maybeTidy(folder: string, newFile: Deno.FsFile): Promise<void> {
    if (performance.now() - this.#tidiedMs < ABANDONED_MS) return;
    this.#tidiedMs = performance.now();
    const nowMs = (await newFile.stat()).mtime!.getTime();
    for await (const { name } of Deno.readDir(folder)) {
      const { mtime } = await Deno.stat(`${folder}/${name}`);
      if (nowMs - mtime!.getTime() > ABANDONED_MS) await Deno.remove(`${folder}/${name}`);
    }
  }

  async #giveName(
    unfinished: string,
    { isCreateOnly, path }: { path: string; isCreateOnly: boolean },
  ): Promise<void> {
    const folders: string[] = [];
    for (let at = dirname(path); at !== this.#root; at = dirname(at)) folders.unshift(at);
    for (let attempt = 1;; attempt++) {
      try {
        for (const folder of folders) if (!this.#tops.has(folder)) await makeFolder(folder);
        await (isCreateOnly ? link(unfinished, path) : Deno.rename(unfinished, path));
        // All of them: whoever has made one may not have synced it yet.
        for (const folder of [this.#root, ...folders]) {
          using opened = await Deno.open(folder);
          await opened.sync();
        }
        return;
      } catch (error) {
        if (!(error instanceof Deno.errors.NotFound) || attempt === NAMING_ATTEMPTS) throw error;
      }
    }
  }

  async #infoOf(name: string): Promise<ObjectInfo | null> {
    const info = await this.#doing("look at", name, () => Deno.stat(`${this.#root}/${name}`))
      .catch(nullIfMissing);
    if (!info?.isFile) return null;
    return { name, lengthBytes: info.size, modifiedMs: info.mtime!.getTime(), isArchived: false };
  }

  async *#walk(folder: string, wanted: { prefix: string; after: string }): AsyncGenerator<string> {
    const { after, prefix } = wanted;
    for (const name of await this.#namesIn(folder)) {
      if (!name.startsWith(prefix)) continue;
      if (!name.endsWith("/")) {
        if (name > after) yield name;
      } else if (name > after || after.startsWith(name)) yield* this.#walk(name, wanted);
    }
  }

  /** Whole names, in order. Those of folders end with a slash. */
  async #namesIn(folder: string): Promise<string[]> {
    const read = () => Array.fromAsync(Deno.readDir(`${this.#root}/${folder}`));
    const entries = await this.#doing("list", folder, read).catch(nullIfMissing) ?? [];
    return entries.filter(({ name }) => !name.startsWith("."))
      .map(({ isDirectory, name }) => `${folder}${name}${isDirectory ? "/" : ""}`).sort();
  }

  /** Turns the errors of `work` into those of a store. */
  async #doing<T>(verb: string, name: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (error instanceof ObjectStoreError) throw error;
      const { code, message } = error as Error & { code?: string };
      const text = `can't ${verb} ${this.url}/${name}: ${message.split(" (os error")[0]}`;
      if (code === "ENOENT" || code === "ENOTDIR") {
        const needed = this.#tops.has(this.#topOf(name)) ? this.#topOf(name) : this.#root;
        if (!(await Deno.stat(needed).catch(() => null))?.isDirectory) {
          throw new ObjectStoreError("noBucket", `there is no directory ${needed}`);
        }
        if (verb !== "write") throw new ObjectStoreError("missing", text);
      }
      if (error instanceof Deno.errors.AlreadyExists) throw new ObjectStoreError("exists", text);
      const isDenied = code === "EROFS" || error instanceof Deno.errors.PermissionDenied;
      throw new ObjectStoreError(isDenied ? "denied" : "unavailable", text);
    }
  }
}

function nullIfMissing(error: ObjectStoreError): null {
  if (error.kind === "missing") return null;
  throw error;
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
    if (await Deno.stat(to).catch(() => null)) throw new Deno.errors.AlreadyExists("File exists");
    await Deno.rename(from, to);
  }
}
