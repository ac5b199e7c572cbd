/**
 * InitProducerId: allocates a producer id. With a transactional id, it fences all earlier producers
 * with that id.
 *
 * @module
 */

import { api, ERROR_CODES, outcomeOf, transactionCodeOf } from "./api.ts";

/** Fields of an error response that differ from their defaults. */
const ON_ERROR = { producerEpoch: -1 };

/**
 * Version 3: epoch bump for an existing producer id. 4: PRODUCER_FENCED. 5: TRANSACTION_ABORTABLE.
 */
export const InitProducerId = api({
  key: 22,
  versions: [0, 5],
  flexible: 2,
  request: {
    transactionalId: { type: "string", nullable: 0 },
    transactionTimeoutMs: "int32",
    producerId: { type: "id64", since: 3, default: -1n },
    producerEpoch: { type: "int16", since: 3, default: -1 },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: "int16",
    producerId: { type: "id64", default: -1n },
    producerEpoch: "int16",
  },
}, async (request, { broker, version }) => {
  const { producerEpoch, producerId, transactionalId, transactionTimeoutMs: timeoutMs } = request;
  if (transactionalId === null) {
    const make = () => ({ producerId: broker.newProducerId(), producerEpoch: 0 });
    return { ...ON_ERROR, ...await outcomeOf(make, "produce") };
  }
  if (producerId < 0n !== producerEpoch < 0) {
    return { errorCode: ERROR_CODES.INVALID_REQUEST, producerEpoch: -1 };
  }
  // A new @platformatic/kafka producer sends 0 instead of -1. Id 0 is never allocated.
  const current = producerId <= 0n ? null : { producerId, epoch: producerEpoch };
  try {
    const assigned = await broker.transactions.init(transactionalId, { timeoutMs, current });
    return {
      errorCode: ERROR_CODES.NONE,
      producerId: assigned.producerId,
      producerEpoch: assigned.epoch,
    };
  } catch (error) {
    return {
      errorCode: transactionCodeOf(error, { supportsProducerFenced: version >= 4 }),
      producerEpoch: -1,
    };
  }
});
