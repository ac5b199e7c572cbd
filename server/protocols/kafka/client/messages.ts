/**
 * Encodes requests and decodes responses. `frames.ts` shows the bytes.
 *
 * @module
 */

import { concatBytes, MalformedError, runSync, type Steps } from "../../../../world/mod.ts";
import {
  type ApiSchema,
  type Decoded,
  decodeFieldsInSteps,
  ELEMENTS_MAX,
  encodeFieldsInSteps,
  WireReader,
  WireWriter,
  writeRequestHeader,
} from "../codec/mod.ts";
import { type ApiName, APIS, NO_FIELDS, type Request, type RequestOf } from "../frames.ts";

/** The request header fields that a client sets. */
export type ClientHeader = Pick<Request, "api" | "version" | "clientId" | "correlationId">;

type SchemaHeader = Omit<ClientHeader, "api"> & { readonly schema: ApiSchema };

/** A request body. Omitted fields, including nested ones, get their default values. */
export type SentRequest<N extends ApiName> = DeepPartial<RequestOf<N>>;

/** Makes all fields optional, including nested ones. */
export type DeepPartial<T> = T extends Uint8Array | string | number | bigint | boolean | null ? T
  : T extends readonly (infer Element)[] ? readonly DeepPartial<Element>[]
  : { readonly [Name in keyof T]?: DeepPartial<T[Name]> };

/** A decoded response body. */
export type ReceivedResponse<N extends ApiName> = Decoded<typeof APIS[N]["response"]>;

/** Encodes a request, without the length prefix. */
export function encodeRequest<N extends ApiName>(
  header: ClientHeader & { api: N },
  body: SentRequest<N>,
): Uint8Array {
  return concatBytes(runSync(encodeRequestInSteps({ ...header, schema: APIS[header.api] }, body)));
}

/** Like {@link encodeRequest}, but yields periodically, and returns slices. */
export function* encodeRequestInSteps(
  { clientId, correlationId, schema, version }: SchemaHeader,
  body: unknown,
): Steps<readonly Uint8Array[]> {
  const isFlexible = version >= schema.flexible;
  const writer = new WireWriter();
  writeRequestHeader(writer, { key: schema.key, version, correlationId, clientId });
  if (isFlexible) writer.unsigned(0);
  // Unchecked cast: the body's type is derived from the same schema as the fields.
  yield* encodeFieldsInSteps(schema.request, body as never, writer, { version, isFlexible });
  return writer.parts();
}

/** Decodes a response, without the length prefix. @throws {MalformedError} */
export function decodeResponse<N extends ApiName>(
  header: ClientHeader & { api: N },
  frame: Uint8Array,
): ReceivedResponse<N> {
  const steps = decodeResponseInSteps({ ...header, schema: APIS[header.api] }, frame);
  return runSync(steps) as ReceivedResponse<N>;
}

/** Like {@link decodeResponse}, but yields periodically. */
export function* decodeResponseInSteps(
  { correlationId, elementsMax = ELEMENTS_MAX, schema, version }: SchemaHeader & {
    elementsMax?: number;
  },
  frame: Uint8Array,
): Steps<object> {
  const reader = new WireReader(frame);
  const format = { version, isFlexible: version >= schema.flexible, elementsMax };
  if (reader.int32() !== correlationId) throw new MalformedError("Unexpected correlation id.");
  if (schema.key !== APIS.ApiVersions.key) yield* decodeFieldsInSteps(NO_FIELDS, reader, format);
  const body = yield* decodeFieldsInSteps(schema.response, reader, format);
  if (reader.remainingBytes > 0) throw new MalformedError("Unexpected bytes after the last field.");
  return body;
}
