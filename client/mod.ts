/**
 * The client of a Walrus cluster ({@link WalrusClient}), and the codec of its protocol (`wire/`), which the server uses,
 * too. Runs on Deno and on Node: it connects through `node:net`, unless you pass another network. Uses `world/` only.
 *
 * @module
 */

export * from "./report_types.ts";
export * from "./client.ts";
export type { ClientOptions, FetchOptions } from "./client_options.ts";
export * from "./errors.ts";
export { ConsumerGroup, type GroupHandler, type GroupOptions } from "./consumer_group.ts";
export { type EachOptions, NamedCursor } from "./named_cursor.ts";
export type { HttpOptions, HttpRequest } from "./http_transport.ts";
export * from "./node_network.ts";
export type { Bytes, Message, MessagePlace, NewMessage } from "./message.ts";
export type { Fetched, PartitionOffsets, TopicOffsets } from "./offset_requests.ts";
export type { Job } from "./job.ts";
export { Queue } from "./queue.ts";
export type { QueueOptions, WorkerReport } from "./queue_options.ts";
export type * from "./queue_types.ts";
export { VerifiedNetwork } from "./verified_network.ts";
export type { TailOptions, TrimmedEntries } from "./tail.ts";
export type { Transaction, TransactionOptions, TransactionReadOptions } from "./transaction.ts";
export * from "./wire/mod.ts";
export type { Clock, Timer } from "../world/clock.ts";
export type { Address, Connection, Listener, Network } from "../world/network.ts";
