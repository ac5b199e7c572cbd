/**
 * Requests and responses with their headers. On the wire, an int32 with the length of the rest stands before each.
 *
 * | request               | bytes    | response                | bytes    |
 * | --------------------- | -------- | ----------------------- | -------- |
 * | API key               | int16    | correlation id          | int32    |
 * | version               | int16    | tagged fields (0: none) | unsigned |
 * | correlation id        | int32    | the response's fields   |          |
 * | client id, or null    | string   |                         |          |
 * | tagged fields         | unsigned |                         |          |
 * | the request's fields  |          |                         |          |
 *
 * Only flexible versions have tagged fields, and the client id's length is an int16 in all of them. The response to
 * ApiVersions has no tagged fields in its header: clients read it before they know what the broker speaks.
 *
 * @module
 */

import { MalformedError, putInt32 } from "../../../world/mod.ts";
import type { ServedApi } from "./apis/api.ts";
import * as APIS from "./apis/mod.ts";
import {
  type ApiSchema,
  atOnce,
  type Decoded,
  decodeFieldsInSteps,
  type Encodable,
  encodeFieldsInSteps,
  type Layout,
  layoutOf,
  type Steps,
  WireReader,
  WireWriter,
} from "./codec/mod.ts";

/** API key, version, correlation id, and the length of the client id. */
const HEADER_BYTES = 10;
/** For logs, no more of the client id is needed. */
const CLIENT_ID_BYTES_MAX = 100;

export { APIS };

/** The name of an API. */
export type ApiName = keyof typeof APIS;

/** The fields of a request. */
export type RequestOf<N extends ApiName> = Decoded<typeof APIS[N]["request"]>;

/** The fields of a response. */
export type ResponseOf<N extends ApiName> = Encodable<typeof APIS[N]["response"]>;

/** What a request's header says. */
export interface RequestHeader {
  readonly apiKey: number;
  readonly version: number;
  /** Chosen by the client. The response repeats it. */
  readonly correlationId: number;
}

/** A request of any API. `api` tells the type of `body`. */
export type Request = {
  [N in ApiName]: RequestHeader & {
    readonly api: N;
    readonly clientId: string | null;
    readonly body: RequestOf<N>;
  };
}[ApiName];

/**
 * The API or its version has no table. Kafka closes the connection, except for ApiVersions: the answer to that has
 * version 0 and UNSUPPORTED_VERSION, and says what there is.
 */
export class UnsupportedRequestError extends Error {
  override readonly name = "UnsupportedRequestError";

  /** @param api Null if the API itself is unknown. */
  constructor(readonly header: RequestHeader, readonly api: ApiName | null) {
    const others = api === null ? "" : `, but ${APIS[api].versions.join(" to ")}`;
    super(`Version ${header.version} of API ${api ?? header.apiKey} is not supported${others}.`);
  }
}

interface ApiLayouts {
  readonly name: ApiName;
  readonly schema: ApiSchema;
  readonly request: Layout;
  readonly response: Layout;
}

/** By name and by key. */
const LAYOUTS: ReadonlyMap<ApiName | number, ApiLayouts> = new Map<ApiName | number, ApiLayouts>(
  Object.entries(APIS).flatMap(([name, schema]: [string, ApiSchema]) => {
    const layouts: ApiLayouts = {
      name: name as ApiName,
      schema,
      request: layoutOf(schema.request),
      response: layoutOf(schema.response),
    };
    return [[name as ApiName, layouts], [schema.key, layouts]] as const;
  }),
);

/**
 * Reads a request without the length before it. Records and other bytes in it are views of `frame`.
 *
 * @throws {MalformedError} Kafka closes the connection then.
 * @throws {UnsupportedRequestError}
 */
export function decodeRequest(frame: Uint8Array): Request {
  return atOnce(decodeInSteps(frame));
}

/** The same, for a request that may have 100,000 elements. */
export function* decodeInSteps(frame: Uint8Array): Steps<Request> {
  const reader = new WireReader(frame);
  const apiKey = reader.int16();
  const version = reader.int16();
  const correlationId = reader.int32();
  const api = LAYOUTS.get(apiKey);
  if (api === undefined || !hasVersion(api.schema, version)) {
    throw new UnsupportedRequestError({ apiKey, version, correlationId }, api?.name ?? null);
  }
  const clientIdBytes = reader.int16();
  if (clientIdBytes < -1) throw new MalformedError(`The client id's length is ${clientIdBytes}.`);
  const clientId = clientIdBytes < 0 ? null : reader.text(clientIdBytes);
  const isFlexible = version >= api.schema.flexible;
  if (isFlexible) yield* decodeFieldsInSteps(NO_FIELDS, reader, { version, isFlexible });
  const body = yield* decodeFieldsInSteps(api.request, reader, { version, isFlexible });
  // Unchecked cast: the body was decoded with the schema of this API.
  return { api: api.name, apiKey, version, correlationId, clientId, body } as unknown as Request;
}

/** Returns the client's name for itself in the beginning of a request, shortened; "": it has none. */
export function clientIdIn(frame: Uint8Array): string {
  const reader = new WireReader(frame.subarray(0, HEADER_BYTES + CLIENT_ID_BYTES_MAX));
  if (reader.remainingBytes < HEADER_BYTES) return "";
  reader.raw(HEADER_BYTES - 2);
  return reader.text(Math.max(0, Math.min(reader.int16(), reader.remainingBytes)));
}

/**
 * What clients are told that there is. librdkafka before 2.11.1 stops compressing where Produce doesn't begin with version 0.
 * No client that looks at the list uses those versions.
 */
export const SERVED: readonly ServedApi[] = Object.values(APIS).map((
  { key: apiKey, versions: [first, maxVersion] },
) => ({ apiKey, minVersion: apiKey === APIS.Produce.key ? 0 : first, maxVersion }));

/** Reads header fields that we don't know: tagged ones. */
const NO_FIELDS: Layout = layoutOf({});

/** The version of a response, and the request that it answers. */
export interface ResponseHeader<N extends ApiName> {
  readonly api: N;
  readonly version: number;
  readonly correlationId: number;
}

/**
 * Writes a response with its length before it, as parts to be sent one after the other. Large records are not copied,
 * so they must not change until then.
 */
export function encodeResponse<N extends ApiName>(
  header: ResponseHeader<N>,
  body: ResponseOf<N>,
): readonly Uint8Array[] {
  return atOnce(encodeInSteps(header, body));
}

/** The same, for a response that may have 100,000 elements. */
export function* encodeInSteps<N extends ApiName>(
  { api, version, correlationId }: ResponseHeader<N>,
  body: ResponseOf<N>,
): Steps<readonly Uint8Array[]> {
  const { schema, response } = LAYOUTS.get(api)!;
  const isFlexible = version >= schema.flexible;
  const writer = new WireWriter();
  writer.int32(0);
  writer.int32(correlationId);
  if (isFlexible && api !== "ApiVersions") writer.unsigned(0);
  yield* encodeFieldsInSteps(response, body, writer, { version, isFlexible });
  const parts = writer.parts();
  const [first] = parts;
  putInt32(first!, 0, writer.lengthBytes - 4);
  return parts;
}

function hasVersion({ versions: [first, last] }: ApiSchema, version: number): boolean {
  return version >= first && version <= last;
}
