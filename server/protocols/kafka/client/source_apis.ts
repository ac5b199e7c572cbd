/**
 * The requests that a mirror may send to its source, and the errors that they return.
 *
 * @module
 */

import { printableText } from "../../../../world/mod.ts";
import { UnavailableError } from "../../../common/mod.ts";
import { FETCH } from "../apis/fetch_schema.ts";
import { type ApiSchema, type Decoded, ERROR_CODES } from "../codec/mod.ts";
import { APIS } from "../frames.ts";
import type { DeepPartial } from "./messages.ts";

/** The first version of Fetch that identifies topics by id (KIP-516). Walrus doesn't serve it. */
export const FETCH_BY_ID = 13;
const FETCHED_TOPIC = {
  topic: { type: "string", until: FETCH_BY_ID - 1 },
  topicId: { type: "uuid", since: FETCH_BY_ID },
} as const;

/**
 * ⛔ MR5: none of these APIs writes. The minimum versions have the fields that the mirror relies on.
 */
export const SOURCE_APIS = {
  ApiVersions: { ...APIS.ApiVersions, versions: [0, 0] },
  SaslHandshake: { ...APIS.SaslHandshake, versions: [1, 1] },
  SaslAuthenticate: APIS.SaslAuthenticate,
  Metadata: {
    ...APIS.Metadata,
    versions: [7, 12],
    request: { ...APIS.Metadata.request, allowAutoTopicCreation: { type: "bool", default: false } },
  },
  Fetch: {
    ...FETCH,
    versions: [10, FETCH_BY_ID],
    request: {
      ...FETCH.request,
      topics: [{ ...FETCHED_TOPIC, partitions: FETCH.request.topics[0].partitions }],
    },
    response: {
      ...FETCH.response,
      responses: [{ ...FETCHED_TOPIC, partitions: FETCH.response.responses[0].partitions }],
    },
  },
  ListOffsets: { ...APIS.ListOffsets, versions: [4, 7] },
  OffsetForLeaderEpoch: APIS.OffsetForLeaderEpoch,
  DescribeConfigs: APIS.DescribeConfigs,
  DescribeLogDirs: APIS.DescribeLogDirs,
  DescribeAcls: APIS.DescribeAcls,
  DescribeGroups: APIS.DescribeGroups,
  ConsumerGroupDescribe: APIS.ConsumerGroupDescribe,
  ListGroups: APIS.ListGroups,
  FindCoordinator: APIS.FindCoordinator,
  OffsetFetch: { ...APIS.OffsetFetch, versions: [2, 8] },
} as const satisfies Record<string, ApiSchema>;

/** The name of a read-only API. */
export type SourceApi = keyof typeof SOURCE_APIS;

/** Returns the buffer for a response. */
export type Allocate = (lengthBytes: number) => Uint8Array | Promise<Uint8Array>;

/** A request. The encoder omits the fields that the negotiated version lacks. */
export interface SourceRequest<N extends SourceApi> {
  readonly api: N;
  readonly body: DeepPartial<Decoded<typeof SOURCE_APIS[N]["request"]>>;
  readonly versionMax?: number;
  /** Time for which the broker may hold the request, in milliseconds. */
  readonly waitMs?: number;
  /** Required for responses that may be large. */
  readonly allocate?: Allocate;
}

/**
 * Small requests that are sent without waiting for each other. Their number may depend on the
 * negotiated version.
 */
export interface PipelinedRequests<N extends SourceApi> extends Omit<SourceRequest<N>, "body"> {
  readonly bodies: (version: number) => SourceRequest<N>["body"][];
}

/** A response, with the negotiated version. */
export type SourceResponse<N extends SourceApi> =
  & Decoded<typeof SOURCE_APIS[N]["response"]>
  & { readonly version: number };

/** A request to one broker failed. Other brokers may work. */
export class BrokerError extends UnavailableError {}

/** The connection ended before the response began. */
export class DisconnectedError extends BrokerError {}

/** The response is malformed or too large. */
export class InvalidResponseError extends BrokerError {}

const ERROR_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries({
    ...ERROR_CODES,
    BROKER_NOT_AVAILABLE: 8,
    REPLICA_NOT_AVAILABLE: 9,
    UNSUPPORTED_FOR_MESSAGE_FORMAT: 43,
    SECURITY_DISABLED: 54,
    LISTENER_NOT_FOUND: 72,
    OFFSET_NOT_AVAILABLE: 78,
    INCONSISTENT_TOPIC_ID: 103,
  }).map(([name, code]) => [code, name]),
);

/** Returns Kafka's name of an error code. */
export function errorName(code: number): string {
  return ERROR_NAMES.get(code) ?? `KAFKA_ERROR_${code}`;
}

const EXCERPT_CHARS_MAX = 300;

/** Truncates and escapes text from the source, for an error message. */
export function excerpt(text: string): string {
  return printableText(text.slice(0, EXCERPT_CHARS_MAX)).slice(0, EXCERPT_CHARS_MAX).toWellFormed();
}
