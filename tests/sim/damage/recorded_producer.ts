/**
 * A transactional producer whose messages and outcomes are the model of a damage test.
 *
 * @module
 */

import { keyedBatch } from "../../helpers/records/mod.ts";
import { type DamagedCluster, valueOf } from "./damaged_cluster.ts";
import { transactionCallsOf } from "../clients/open_transaction.ts";

/** An acknowledged message. */
export interface Written {
  readonly value: string;
  readonly producerId: bigint;
  isCommitted: boolean;
}

/** A transactional producer that records its messages by offset. */
export async function producerOf(
  { call }: DamagedCluster,
  { id, isOldProtocol, written }: {
    id: string;
    isOldProtocol: boolean;
    written: Map<number, Written>;
  },
): Promise<{ send(): Promise<void>; end(isCommit: boolean): Promise<void> }> {
  let producer = await call((broker) =>
    transactionCallsOf(broker).init(id, { timeoutMs: 900_000 })
  );
  let sequence = 0;
  const open: Written[] = [];
  return {
    async send() {
      const message = {
        value: valueOf(written.size),
        producerId: producer.producerId,
        isCommitted: false,
      };
      const fields = { ...producer, sequence: sequence++, isTransactional: true };
      written.set(
        await call((broker) => {
          const appends = broker.openAppends();
          const append = () =>
            appends.append("t", keyedBatch([{ key: null, ...message }], fields), {
              transactionalId: id,
              mayAdd: true,
            });
          // After a lost batch, the leader takes the next one only as a retry.
          return append().catch(append);
        }),
        message,
      );
      open.push(message);
    },
    async end(isCommit: boolean) {
      if (open.length === 0) return;
      const decision = { isCommit, isOldProtocol, isAwaited: true };
      producer = {
        ...producer,
        ...await call((broker) => transactionCallsOf(broker).end(producer, decision)),
      };
      if (!isOldProtocol) sequence = 0;
      for (const message of open.splice(0)) message.isCommitted = isCommit;
    },
  };
}
