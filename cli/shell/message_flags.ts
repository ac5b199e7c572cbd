/**
 * The parsed flags of `put`, `tail` and `get`, which `cli/messages/` receives.
 *
 * @module
 */

import type { TailStart } from "../../client/mod.ts";
import type { FormatFlags } from "./message_format.ts";

/** Flags of `put`. */
export interface PutFlags {
  file?: string;
  null?: boolean;
  delimiter?: Uint8Array;
  json?: boolean;
  whole?: boolean;
  /** The key of the messages that have none of their own. */
  key?: string;
  keySeparator?: Uint8Array;
  keyField?: string;
  /** Headers to add to all messages. */
  header?: readonly { name: string; value: string }[];
  tombstone?: boolean;
  repartition?: boolean;
  compression?: "gzip" | "zstd";
  keepPartitions?: boolean;
  timestampField?: string;
  rejects?: string;
  resume?: boolean;
  resend?: boolean;
  restart?: boolean;
  progress?: string;
  keySchema?: string;
  valueSchema?: string;
}

/** Flags of `tail`. */
export interface TailFlags extends FormatFlags {
  from?: TailStart | Date;
  since?: TailStart | Date;
  until?: number | Date | number[];
  count?: number;
  countOnly?: boolean;
  /** Set by `get --peek`, whose gaps only show what `get` will skip. */
  peek?: boolean;
  group?: string;
  follow: boolean;
  /** The filters, which have the names of the HTTP API's parameters. */
  search?: string;
  key?: string;
  header?: string[];
  field?: string[];
}

/** Flags of `get`. */
export interface GetFlags extends FormatFlags {
  count: number;
  all?: boolean;
  peek?: boolean;
}
