/**
 * What all parts of the client share: errors, messages, their encodings, and API paths.
 *
 * @module
 */

export {
  ClientClosedError,
  ConnectError,
  InvalidRequestError,
  PartitionLostError,
} from "./errors.ts";
export {
  bytesOf,
  invalidTopicError,
  isNewMessage,
  parseTopicPartition,
  validateMessage,
} from "./message.ts";
export type { Bytes, MessageInput, MessagePosition } from "./message_types.ts";
export type { QueueOptions } from "./queue_options.ts";
export type { ReceivedMessage } from "./received_message.ts";
