/**
 * The fields of a reported transaction. Only the HTTP server loads this file and Zod. Other code
 * imports the type.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";

const count = z.int().min(0);

/** A transaction that is open or completing. */
export const ReportedTransaction = z.object({
  transactionalId: z.string().nullable().describe("Null for a hanging transaction"),
  producerId: z.string().describe("A number with up to 19 digits"),
  version: z.string(),
  owner: z.string().nullable().describe("The producer's user; empty if there is none"),
  state: z.enum(["open", "committing", "aborting", "hanging"])
    .describe("A `hanging` transaction is unknown to the coordinator, so it never times out"),
  openMs: count,
  timeoutMs: count.nullable(),
  partitions: z.array(z.string()).describe("A sample of its open partitions, such as `orders/3`"),
  groups: z.array(z.string()).describe("A sample of the groups whose offsets it commits"),
  waiting: z.array(z.object({
    partition: z.string(),
    lastStableOffset: count.describe("`read_committed` consumers are blocked at this offset"),
    messageCount: count.describe("Number of messages from that offset on, from all producers"),
    groups: z.array(z.string()).nullable()
      .describe("Groups that wait at the last stable offset; null if unknown"),
    queues: z.array(z.string()).describe("Queues that can't deliver the messages"),
  })).describe("Partitions in which it is the oldest open transaction"),
});

/** The open and completing transactions, oldest first. */
export type TransactionsReport = readonly z.infer<typeof ReportedTransaction>[];
