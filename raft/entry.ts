/**
 * An entry of the Raft log.
 *
 * @module
 */

/**
 * `command`: for the state machine. `noop`: a new leader's first entry (thesis §6.4). `config`: a
 * configuration.
 */
export type EntryKind = "command" | "noop" | "config";

/** One entry of the replicated log. It is immutable. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}
