/**
 * Replaces a node's files with restored ones. The directory may be a mount point, so the files move
 * one by one.
 *
 * | step | after an interruption |
 * | ---- | --------------------- |
 * | 1. Restore into `.restore-new`, and copy the identity files to `.old-TIME`. | The old files are unchanged. |
 * | 2. Mark the identity as `unfit`. | No node starts. The same command continues with step 3. |
 * | 3. Move the old files to `.old-TIME`, and rename `.restore-new` to `.restore-ready`. | The same as after step 2. |
 * | 4. Move the new files in, with the identity files last. | No node starts. The same command continues with step 4. |
 *
 * The *identity* files hold the node's id and state. ⛔ Step 2 must not use their `restoring` mark
 * instead of `unfit`. A restore from a bucket overwrites a directory with that mark, and would
 * destroy the node's old files.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  type Identity,
  IDENTITY_FILES,
  IdentityFile,
} from "../../server/cluster/membership/identity.ts";
import { syncDirectory } from "../../storage/disk/calls.ts";
import { makeDirectory } from "../../storage/disk/mod.ts";
import { isStoreFile } from "../../storage/mod.ts";

const UNFINISHED = "walrus restore --from-dir was interrupted, and must be run again";

/** Moves the files of one data directory. The caller holds its lock. */
export class DirectorySwap {
  /** The directory to restore into. */
  readonly staging: string;
  readonly #ready: string;
  readonly #dataDir: string;
  readonly #rename: (from: string, to: string) => Promise<void>;

  constructor(dataDir: string, rename: (from: string, to: string) => Promise<void> = Deno.rename) {
    this.staging = join(dataDir, ".restore-new");
    this.#ready = join(dataDir, ".restore-ready");
    this.#dataDir = dataDir;
    this.#rename = rename;
  }

  /**
   * Deletes the output of an earlier attempt. ⛔ Call it only if the identity has no
   * `oldFilesDirectory`.
   */
  async discard(): Promise<void> {
    for (const path of [this.staging, this.#ready]) {
      if (existsSync(path)) await Deno.remove(path, { recursive: true });
    }
  }

  /** Commits to the swap. `restored` is the identity in {@link staging}. */
  async begin(restored: Identity, oldFilesDirectory: string): Promise<void> {
    const old = join(this.#dataDir, oldFilesDirectory);
    await makeDirectory(old);
    for (const name of IDENTITY_FILES) {
      // The loss of this file may be the reason for the restore.
      const bytes = await Deno.readFile(join(this.#dataDir, name)).catch(() => null);
      if (bytes !== null) await this.#write(old, { name, bytes });
    }
    const disk = {
      writeSmall: (name: string, bytes: Uint8Array) => this.#write(this.#dataDir, { name, bytes }),
    };
    await new IdentityFile(disk, { ...restored, unfit: UNFINISHED, oldFilesDirectory }).save();
  }

  /** Moves the files that are not in their place yet. */
  async finish(oldFilesDirectory: string): Promise<void> {
    const dataDir = this.#dataDir;
    if (existsSync(this.staging)) {
      await this.#move(isStoreFile, { from: dataDir, to: join(dataDir, oldFilesDirectory) });
      await this.#rename(this.staging, this.#ready);
    }
    await syncDirectory(dataDir);
    await this.#move(isStoreFile, { from: this.#ready, to: dataDir });
    // `node.copy` was marked first, and may be the only marked file. It therefore moves last.
    for (const file of IDENTITY_FILES.toReversed()) {
      await this.#move((name) => name === file, { from: this.#ready, to: dataDir });
    }
    await this.discard();
  }

  async #move(
    isSelected: (name: string) => boolean,
    { from, to }: { from: string; to: string },
  ): Promise<void> {
    for (const { name } of await Array.fromAsync(Deno.readDir(from))) {
      if (isSelected(name)) await this.#rename(join(from, name), join(to, name));
    }
    await syncDirectory(to);
    await syncDirectory(from);
  }

  async #write(
    directory: string,
    { bytes, name }: { name: string; bytes: Uint8Array },
  ): Promise<void> {
    const temporary = join(this.staging, "identity.tmp");
    await Deno.writeFile(temporary, bytes, { mode: 0o600 });
    using file = await Deno.open(temporary, { write: true });
    await file.sync();
    await this.#rename(temporary, join(directory, name));
    await syncDirectory(directory);
  }
}
