/**
 * Moves messages in and out for `put`, `tail`, `get`, `lookup` and `dump`, a batch at a time.
 * `cli/shell/message_commands.ts` defines the commands, and loads these files on demand.
 *
 * - In: `put.ts` runs the command, `feeder.ts` reads the input, `line_records.ts` converts its
 *   lines, and `load.ts` sends them. `ledger.ts` records the fate of each line in a progress file.
 * - Out: `tail.ts` reads batches, `search.ts` filtered pages, and `get.ts` the shared cursor.
 *   `printer.ts` formats the messages.
 * - Both: `json_lines.ts` parses the lines of `--json`, and `schemas.ts` uses the schema registry.
 *
 * @module
 */

export { get, lookup } from "./get.ts";
export { put } from "./put.ts";
export { tail } from "./tail.ts";
