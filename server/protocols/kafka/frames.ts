/**
 * Encodes and decodes requests and responses with their headers. Each frame has an int32 length
 * prefix.
 *
 * | request               | bytes    | response                | bytes    |
 * | --------------------- | -------- | ----------------------- | -------- |
 * | API key               | int16    | correlation id          | int32    |
 * | version               | int16    | tagged fields (0: none) | unsigned |
 * | correlation id        | int32    | response body           |          |
 * | client id, or null    | string   |                         |          |
 * | tagged fields         | unsigned |                         |          |
 * | request body          |          |                         |          |
 *
 * Only flexible versions have tagged fields. The client id's length is an int16 in all versions.
 * The ApiVersions response header never has tagged fields, because clients parse it before they
 * know the broker's versions.
 *
 * @module
 */

import { MalformedError, putInt32, runSync, type Steps } from "../../../world/mod.ts";
import type { SupportedApi } from "./apis/api.ts";
import * as APIS from "./apis/mod.ts";
import {
  type ApiSchema,
  type Decoded,
  decodeFieldsInSteps,
  type Encodable,
  encodeFieldsInSteps,
  WireReader,
  WireWriter,
} from "./codec/mod.ts";

/** Size of the API key, version, correlation id and client id length, in bytes. */
const HEADER_BYTES = 10;
/** Maximum length of a client id in log lines, in bytes. */
const CLIENT_ID_BYTES_MAX = 100;
/** No Kafka API has a higher version. Printable text in the version field exceeds it. */
const PLAUSIBLE_VERSION_MAX = 31;

export { APIS };

/** The name of an API. */
export type ApiName = keyof typeof APIS;

/** The body of a request. */
export type RequestOf<N extends ApiName> = Decoded<typeof APIS[N]["request"]>;

/** The body of a response. */
export type ResponseOf<N extends ApiName> = Encodable<typeof APIS[N]["response"]>;

/** The fixed fields of a request header. */
export interface RequestHeader {
  readonly apiKey: number;
  readonly version: number;
  /** Chosen by the client and echoed in the response. */
  readonly correlationId: number;
}

/** A request of any API, discriminated by `api`. */
export type Request = {
  [N in ApiName]: RequestHeader & {
    readonly api: N;
    readonly clientId: string | null;
    readonly body: RequestOf<N>;
  };
}[ApiName];

/**
 * The API or its version is not supported. As in Kafka, the connection is closed. The exception is
 * ApiVersions, which gets a version 0 response with UNSUPPORTED_VERSION and the supported versions.
 */
export class UnsupportedRequestError extends Error {
  override readonly name = "UnsupportedRequestError";

  /** @param api `null` if the API key is unknown. */
  constructor(readonly header: RequestHeader, readonly api: ApiName | null) {
    super(
      api === null
        ? `The API with key ${header.apiKey} is not supported in any version.`
        : `Version ${header.version} of API ${api} is not supported ` +
          `(supported: ${APIS[api].versions.join(" to ")}).`,
    );
  }

  /** Whether only newer versions of the API are supported. */
  get isTooOld(): boolean {
    return this.api !== null && this.header.version < APIS[this.api].versions[0];
  }

  /** Whether the frame looks like a Kafka request. */
  get isPlausible(): boolean {
    return this.header.version >= 0 && this.header.version <= PLAUSIBLE_VERSION_MAX;
  }
}

const API_BY_KEY: ReadonlyMap<number, { name: ApiName; schema: ApiSchema }> = new Map(
  Object.entries(APIS).map(([name, schema]) => [schema.key, { name: name as ApiName, schema }]),
);

/**
 * Decodes a request, without the length prefix. Its `records` and `bytes` fields are views of
 * `frame`.
 *
 * @throws {MalformedError} The caller closes the connection, as Kafka does.
 * @throws {UnsupportedRequestError}
 */
export function decodeRequest(frame: Uint8Array): Request {
  return runSync(decodeInSteps(frame));
}

/**
 * Like {@link decodeRequest}, but yields periodically, because a request may have 100,000 elements.
 */
export function* decodeInSteps(frame: Uint8Array): Steps<Request> {
  const reader = new WireReader(frame);
  const apiKey = reader.int16();
  const version = reader.int16();
  const correlationId = reader.int32();
  const api = API_BY_KEY.get(apiKey);
  if (api === undefined || !hasVersion(api.schema, version)) {
    throw new UnsupportedRequestError({ apiKey, version, correlationId }, api?.name ?? null);
  }
  const clientIdBytes = reader.int16();
  if (clientIdBytes < -1) throw new MalformedError(`Invalid client id length ${clientIdBytes}.`);
  const clientId = clientIdBytes < 0 ? null : reader.text(clientIdBytes);
  const isFlexible = version >= api.schema.flexible;
  if (isFlexible) yield* decodeFieldsInSteps(NO_FIELDS, reader, { version, isFlexible });
  const body = yield* decodeFieldsInSteps(api.schema.request, reader, { version, isFlexible });
  // Unchecked cast: the body was decoded with the schema of this API.
  return { api: api.name, apiKey, version, correlationId, clientId, body } as unknown as Request;
}

/** Returns the client id in a request's header, truncated for logging, or "" if there is none. */
export function clientIdIn(frame: Uint8Array): string {
  const reader = new WireReader(frame.subarray(0, HEADER_BYTES + CLIENT_ID_BYTES_MAX));
  if (reader.remainingBytes < HEADER_BYTES) return "";
  reader.raw(HEADER_BYTES - 2);
  return reader.text(Math.max(0, Math.min(reader.int16(), reader.remainingBytes)));
}

/**
 * The APIs and versions that ApiVersions advertises. Produce is advertised from version 0, because
 * librdkafka before 2.11.1 disables compression otherwise. No client that negotiates versions uses
 * those old ones.
 */
export const SUPPORTED_APIS: readonly SupportedApi[] = Object.values(APIS).map((
  { key: apiKey, versions: [first, maxVersion] },
) => ({ apiKey, minVersion: apiKey === APIS.Produce.key ? 0 : first, maxVersion }));

/** An empty schema, used to skip the header's tagged fields. */
export const NO_FIELDS = {} as const;

/** The API, version and correlation id of a response. */
export interface ResponseHeader<N extends ApiName> {
  readonly api: N;
  readonly version: number;
  readonly correlationId: number;
}

/**
 * Encodes a length-prefixed response as slices to be sent in order. Large record batches are not
 * copied, so they must not be modified until they are sent.
 */
export function encodeResponse<N extends ApiName>(
  header: ResponseHeader<N>,
  body: ResponseOf<N>,
): readonly Uint8Array[] {
  return runSync(encodeInSteps(header, body));
}

/**
 * Like {@link encodeResponse}, but yields periodically, because a response may have 100,000
 * elements.
 */
export function* encodeInSteps<N extends ApiName>(
  { api, version, correlationId }: ResponseHeader<N>,
  body: ResponseOf<N>,
  writer: WireWriter = new WireWriter(),
): Steps<readonly Uint8Array[]> {
  const schema: ApiSchema = APIS[api];
  const isFlexible = version >= schema.flexible;

  writer.int32(0);
  writer.int32(correlationId);
  if (isFlexible && api !== "ApiVersions") writer.unsigned(0);
  // Unchecked cast: the body's type is derived from the same schema as the fields.
  yield* encodeFieldsInSteps(schema.response, body as never, writer, { version, isFlexible });
  const parts = writer.parts();
  const [first] = parts;
  putInt32(first!, 0, writer.lengthBytes - 4);
  return parts;
}

function hasVersion({ versions: [first, last] }: ApiSchema, version: number): boolean {
  return version >= first && version <= last;
}
