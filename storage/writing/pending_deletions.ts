/**
 * Tracks log deletions that are not durable yet.
 *
 * On a full disk, writing the deletion record may fail. The log's name is available immediately,
 * but the log reappears after a crash until a later cycle writes the record. A retried `delete`
 * must therefore not succeed before then.
 *
 * A new log may also reuse the name while the deletion is in progress. The deletion record must
 * precede the creation record. Otherwise a crash between the two would leave two logs with the same
 * name.
 *
 * @module
 */

/** The pending deletions of one store. Called by the store when it creates or deletes a log. */
export class PendingDeletions {
  /** The deletion in progress by log name, or `null` if it failed on a full disk. */
  readonly #inProgress = new Map<string, Promise<void> | null>();
  /** Ids of deleted logs that have no deletion record yet, by log name. */
  readonly #unlogged = new Map<string, number>();

  /** Registers a deleted log that has no deletion record yet. */
  begin(name: string, logId: number): void {
    this.#unlogged.set(name, logId);
  }

  /** Called once the deletion record has been added to the next cycle. */
  markLogged(name: string, logId: number): void {
    if (this.#unlogged.get(name) === logId) this.#unlogged.delete(name);
  }

  /**
   * Returns the id of a deleted log whose deletion record must be written before this name is
   * reused.
   */
  unlogged(name: string): number | undefined {
    return this.#unlogged.get(name);
  }

  /** The deletions in progress. */
  get running(): Promise<void>[] {
    return [...this.#inProgress.values()].filter((deletion) => deletion !== null);
  }

  /**
   * Resolves when the deletion of the named log is durable. `begun` is the deletion that the caller
   * has just started, or `null` if it started none. `sync` runs another commit cycle, which retries
   * the deletion's journal record if an earlier cycle failed to write it.
   */
  async finish(
    name: string,
    { begun, sync }: { begun: Promise<void> | null; sync: () => Promise<void> },
  ): Promise<void> {
    const inProgress = this.#inProgress;
    let deletion = begun ?? inProgress.get(name);
    if (deletion === undefined) return;
    deletion ??= sync();
    inProgress.set(name, deletion);
    try {
      await deletion;
    } catch (error) {
      if (inProgress.get(name) === deletion) inProgress.set(name, null);
      throw error;
    }
    if (inProgress.get(name) === deletion) inProgress.delete(name);
  }
}
