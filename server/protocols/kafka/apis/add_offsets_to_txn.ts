/**
 * AddOffsetsToTxn: adds a group's offsets to a transaction. Used by producers before KIP-890.
 *
 * @module
 */

import { api, transactionCodeOf } from "./api.ts";

/** Version 2: PRODUCER_FENCED. 4: TRANSACTION_ABORTABLE. */
export const AddOffsetsToTxn = api({
  key: 25,
  versions: [0, 4],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    transactionalId: "string",
    producerId: "id64",
    producerEpoch: "int16",
    groupId: "string",
  },
  response: { throttleTimeMs: { type: "int32", default: 0 }, errorCode: "int16" },
}, async ({ groupId, producerEpoch: epoch, producerId, transactionalId }, { broker, version }) => {
  let error: unknown = null;
  try {
    // The group needn't be recorded, because all groups share this coordinator. The call still
    // starts the transaction.
    const producer = { transactionalId, producerId, epoch };
    await broker.transactions.addOffsets(producer, { groupId, member: null, offsets: [] });
  } catch (reason) {
    error = reason;
  }
  return { errorCode: transactionCodeOf(error, { supportsProducerFenced: version >= 2 }) };
});
