/**
 * Encodes the record batches of a node, for messages that didn't arrive in one.
 *
 * @module
 */

import { type RecordFields, type RecordPosition, RecordWriter } from "../../wire/record_writer.ts";
import { validateHeaderCount } from "./record_batch.ts";

export type { BatchOptions } from "../../wire/record_writer.ts";

/** A {@link RecordWriter} that enforces the limits on headers. */
export class BatchWriter extends RecordWriter {
  #headers = 0;

  /** @throws {RecordBatchError} if there are too many headers. */
  override addFields(position: RecordPosition, fields: RecordFields): void {
    const headers = fields.length / 2 - 1;
    this.#headers += headers;
    validateHeaderCount({ message: this.count, headers, allHeaders: this.#headers });
    super.addFields(position, fields);
  }
}
