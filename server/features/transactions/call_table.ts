/**
 * The call tables of transactions: those of producers, and those of operators.
 *
 * @module
 */

import {
  type Acls,
  type CallTable,
  COORDINATOR_FINISH,
  COORDINATOR_START,
  costOfCommit,
  forReadable,
  FREE,
  onCluster,
  onTopic,
  START,
} from "../../calls/mod.ts";
import type { OneShotTransaction } from "./one_shot_transactions.ts";
import type { TransactionApi, TransactionReport } from "./transaction_api.ts";
import type { TransactionAdminApi } from "./transaction_calls.ts";

/** The table of transactional producers. */
export const TRANSACTION_CALLS: CallTable<TransactionApi> = {
  init: {
    async run({ acls, api }, id, start) {
      acls.producer(id);
      return await api.init(id, acls.owned(start));
    },
    cost: COORDINATOR_START,
  },
  addPartitions: {
    async run({ acls, api }, who, partitions) {
      acls.producer(who.transactionalId);
      const rejections = partitions.map((name) => acls.rejectionOf("write", "topic", name));
      if (rejections.some((rejection) => rejection !== null)) return rejections;
      return await api.addPartitions(who, partitions);
    },
    cost: COORDINATOR_START,
  },
  addOffsets: {
    async run({ acls, api }, who, request) {
      acls.producer(who.transactionalId);
      acls.group("read", request.groupId);
      return await forReadable(acls, {
        items: request.offsets,
        topicOf: ({ partition }) => partition,
      }, (offsets) => api.addOffsets(who, acls.owned({ ...request, offsets })));
    },
    cost: ([, { offsets }]) => costOfCommit(offsets),
  },
  end: { needs: (acls, who) => acls.producer(who.transactionalId), cost: COORDINATOR_FINISH },
  list: {
    async run({ acls, api }, visit, options) {
      acls.loggedIn();
      await api.list(
        (id) => visibleTransactions(acls, [id]).forEach((each) => visit(each)),
        options,
      );
    },
    cost: FREE,
  },
};

/** The table of queries and aborts. */
export const TRANSACTION_ADMIN_CALLS: CallTable<TransactionAdminApi> = {
  list: {
    async run({ acls, api }) {
      acls.loggedIn();
      return visibleTransactions(acls, await api.list());
    },
    cost: FREE,
  },
  describe: {
    async run({ acls, api }, id) {
      acls.must("describe", "transactionalId", id);
      const report = await api.describe(id);
      return report && (visibleTransactions(acls, [report])[0] ?? null);
    },
    cost: FREE,
  },
  abort: {
    // `write` is sufficient, because the caller could also abort by starting a producer with this
    // id.
    needs: (acls, id) => acls.must("write", "transactionalId", id),
    audit: (id) => ["abort transaction", id],
  },
  abortHanging: {
    needs: onCluster("alter"),
    audit: (name, { producerId }) => ["abort transaction", name, `producer ${producerId}`],
  },
  pendingOf: {
    async run({ acls, api }, id) {
      acls.group("describe", id);
      return (await api.pendingOf(id)).filter(acls.canDescribeTopic);
    },
    cost: FREE,
  },
  producers: { needs: onTopic("read"), cost: FREE },
};

/** The transaction of one request. */
export interface OneShotCalls {
  /** Appends batches and commits a group's offsets in one transaction. */
  commitTransaction(transaction: OneShotTransaction): Promise<string>;
}

/** The node chooses the transactional id, so no ACL on it is required. */
export const ONE_SHOT_CALLS: CallTable<OneShotCalls> = {
  commitTransaction: {
    async run({ acls, api }, transaction) {
      const { batches, group } = transaction;
      for (const { partition } of batches) acls.topic("write", partition);
      if (group !== null) acls.consumer(group.name, group.positions.map((each) => each.partition));
      return await api.commitTransaction(acls.owned(transaction));
    },
    cost: START,
  },
};

/** Omits the transactional ids, partitions and groups that the caller cannot describe. */
function visibleTransactions(
  acls: Acls,
  reports: readonly TransactionReport[],
): TransactionReport[] {
  return reports.filter(({ transactionalId }) =>
    acls.may("describe", "transactionalId", transactionalId)
  )
    .map((report) => ({
      ...report,
      partitions: report.partitions.filter(acls.canDescribeTopic),
      groups: report.groups.filter(acls.canDescribeGroup),
    }));
}
