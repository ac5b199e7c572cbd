/**
 * TxnOffsetCommit: a producer adds consumer offsets to its transaction. They take effect when the
 * transaction commits.
 *
 * @module
 */

import { isNonMember } from "../../../features/groups/mod.ts";
import { api, codeOf, ERROR_CODES } from "./api.ts";
import { commitAll, offsetsOf, withCodes } from "./offset_commit.ts";

/**
 * Version 2 adds the leader epoch, 3 the consumer's group metadata (KIP-447), and 4
 * TRANSACTION_ABORTABLE. Version 5 belongs to the KIP-890 transaction protocol, which needs no
 * AddOffsetsToTxn.
 */
export const TxnOffsetCommit = api({
  key: 28,
  versions: [0, 5],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    transactionalId: "string",
    groupId: "string",
    producerId: "id64",
    producerEpoch: "int16",
    generationIdOrMemberEpoch: { type: "int32", since: 3, default: -1 },
    memberId: { type: "string", since: 3, default: "" },
    groupInstanceId: { type: "string", since: 3, nullable: 3, default: null },
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        committedOffset: "int64",
        committedLeaderEpoch: { type: "int32", since: 2, default: -1 },
        committedMetadata: { type: "string", nullable: 0 },
      }],
    }],
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{ name: "string", partitions: [{ partitionIndex: "int32", errorCode: "int16" }] }],
  },
}, async (request, { broker, budgets: { scheduler }, version }) => {
  const { generationIdOrMemberEpoch: generation, groupId, memberId, topics } = request;
  const { producerEpoch: epoch, producerId, transactionalId } = request;
  const identity = { generation, memberId, instanceId: request.groupInstanceId };
  const requested = {
    groupId,
    member: isNonMember(identity) ? null : identity,
    isOldProtocol: version < 5,
  };
  const errors = await commitAll(
    offsetsOf(topics),
    scheduler,
    (offsets) =>
      broker.transactions.addOffsets(
        { transactionalId, producerId, epoch },
        { ...requested, offsets },
      ),
  );
  return {
    topics: withCodes(topics, errors, (error) => {
      const code = codeOf(error, "group");
      // Producers treat STALE_MEMBER_EPOCH as fatal. With the codes below, they abort the
      // transaction and continue.
      if (code === ERROR_CODES.STALE_MEMBER_EPOCH) return ERROR_CODES.ILLEGAL_GENERATION;
      const isAbortable = code === ERROR_CODES.INVALID_TXN_STATE && version >= 4;
      return isAbortable ? ERROR_CODES.TRANSACTION_ABORTABLE : code;
    }),
  };
});
