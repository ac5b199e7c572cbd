/**
 * The interface through which checkpoints and the eraser use the cold list, the on-disk index of
 * sealed logs. Implemented by `../cold/cold_logs.ts`.
 *
 * @module
 */

/** Cold list state and checkpoint hooks of one store. */
export interface ColdStorage {
  /** Whether any sealed logs are not cold yet. They may be waiting for the eraser. */
  readonly hasSealed: boolean;
  /** Whether pending work requires another checkpoint. */
  readonly needsCheckpoint: boolean;
  /** Whether a deleted log's space is still allocated because its cold record was unreadable. */
  readonly hasLostSpace: boolean;
  /**
   * Adds newly sealed logs to the cold list (their on-disk index), and rewrites the list if that is
   * due. Called before a background checkpoint is encoded. `pause` yields to the event loop.
   * Returns a promise only if there is work, and never rejects.
   */
  beforeCheckpoint(pause: () => Promise<void>): Promise<void> | undefined;
  /**
   * Called after each checkpoint becomes durable. Returns a promise only if there is work, and
   * never rejects.
   */
  afterCheckpoint(): Promise<void> | undefined;
}
