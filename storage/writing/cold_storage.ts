/**
 * What checkpoints and the eraser need of the sealed logs. `../cold/cold_logs.ts` implements it.
 *
 * @module
 */

/** The sealed logs of one store. */
export interface ColdStorage {
  /** Some sealed logs aren't cold yet. They may wait for the eraser. */
  readonly hasSealed: boolean;
  /** Some work is done only with the next checkpoint. */
  readonly needsCheckpoint: boolean;
  /** The space of a deleted log isn't free yet, because its record could not be read. */
  readonly hasLostSpace: boolean;
  /**
   * Writes to the cold list, before a checkpoint with a mark is encoded. `pause` lets others run. Returns a promise only
   * if there is work, and never rejects.
   */
  beforeCheckpoint(pause: () => Promise<void>): Promise<void> | undefined;
  /** Call it when any checkpoint is durable. Returns a promise only if there is work, and never rejects. */
  afterCheckpoint(): Promise<void> | undefined;
}
