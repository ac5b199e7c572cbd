/**
 * EndTxn: commits or aborts a transaction. The response is sent once the decision is durable. The
 * transaction markers are written afterward.
 *
 * @module
 */

import { api, ERROR_CODES, transactionCodeOf } from "./api.ts";

/**
 * Version 2: PRODUCER_FENCED. 4: TRANSACTION_ABORTABLE. 5: KIP-890, which bumps the epoch for each
 * transaction.
 */
export const EndTxn = api({
  key: 26,
  versions: [0, 5],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    transactionalId: "string",
    producerId: "id64",
    producerEpoch: "int16",
    committed: "bool",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: "int16",
    producerId: { type: "id64", since: 5, default: -1n },
    producerEpoch: { type: "int16", since: 5, default: -1 },
  },
}, async ({ committed, producerEpoch: epoch, producerId, transactionalId }, call) => {
  try {
    const next = await call.broker.transactions.end(
      { transactionalId, producerId, epoch },
      { isCommit: committed, isOldProtocol: call.version < 5 },
    );
    return { errorCode: ERROR_CODES.NONE, producerId: next.producerId, producerEpoch: next.epoch };
  } catch (error) {
    return { errorCode: transactionCodeOf(error, { supportsProducerFenced: call.version >= 2 }) };
  }
});
