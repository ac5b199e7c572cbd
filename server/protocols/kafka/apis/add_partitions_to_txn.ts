/**
 * AddPartitionsToTxn: adds partitions to a transaction. Used by producers before KIP-890.
 *
 * @module
 */

import { api, ERROR_CODES, transactionCodeOf } from "./api.ts";
import { offsetName } from "./offset_commit.ts";

/**
 * Version 2: PRODUCER_FENCED. Versions 4 and later are for brokers, but some clients would use them
 * if advertised.
 */
export const AddPartitionsToTxn = api({
  key: 24,
  versions: [0, 3],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    v3AndBelowTransactionalId: "string",
    v3AndBelowProducerId: "id64",
    v3AndBelowProducerEpoch: "int16",
    v3AndBelowTopics: [{ name: "string", partitions: ["int32"] }],
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    resultsByTopicV3AndBelow: [{
      name: "string",
      resultsByPartition: [{ partitionIndex: "int32", partitionErrorCode: "int16" }],
    }],
  },
}, async (request, { broker, version }) => {
  const topics = request.v3AndBelowTopics;
  const producer = {
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    epoch: request.v3AndBelowProducerEpoch,
  };
  const names = topics.flatMap(({ name, partitions }) =>
    partitions.map((index) => offsetName(name, index))
  );
  let errors: unknown[];
  try {
    errors = await broker.transactions.addPartitions(producer, names);
  } catch (error) {
    errors = names.map(() => error);
  }
  const isAdded = errors.every((error) => error === null);
  const codeOf = (error: unknown) =>
    error === null && !isAdded
      ? ERROR_CODES.OPERATION_NOT_ATTEMPTED
      : transactionCodeOf(error, { supportsProducerFenced: version >= 2 });
  let next = 0;
  return {
    resultsByTopicV3AndBelow: topics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map((partitionIndex) => (
        { partitionIndex, partitionErrorCode: codeOf(errors[next++]) }
      )),
    })),
  };
});
