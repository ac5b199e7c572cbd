/**
 * Deleted logs whose deletion is not recorded on disk yet.
 *
 * On a full disk the deletion's record may be refused. The log's name is free at once, but a crash before
 * the next cycle that finds room brings the log back. So a second `delete` of the name must not report
 * success before the record is written.
 *
 * Also, a new log may get the name while the old one's deletion is still in progress. ⛔ The record of the
 * deletion must come before the record of the new log. Otherwise a crash between the two would leave two
 * logs with one name.
 *
 * @module
 */

/** The pending deletions of one store. */
export class PendingDeletions {
  /** By name: the deletion in progress, or `null` if the disk was full. */
  readonly #inProgress = new Map<string, Promise<void> | null>();
  /** By name: ids of deleted logs without a record of their deletion. */
  readonly #unlogged = new Map<string, number>();

  /** A log was deleted, and no record says so yet. */
  begin(name: string, logId: number): void {
    this.#unlogged.set(name, logId);
  }

  /** The next cycle will write the record of the deletion. */
  markLogged(name: string, logId: number): void {
    if (this.#unlogged.get(name) === logId) this.#unlogged.delete(name);
  }

  /** The deleted log with this name whose deletion must be recorded before another log gets the name. */
  unlogged(name: string): number | undefined {
    return this.#unlogged.get(name);
  }

  /** The deletions in progress. */
  get running(): Promise<void>[] {
    return [...this.#inProgress.values()].filter((deletion) => deletion !== null);
  }

  /**
   * Resolves when the deletion of the log with that name is durable. `begun`: the deletion, if it begins
   * now. `sync`: runs the next cycle, which writes a record that was refused before.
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
