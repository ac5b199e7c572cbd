import assert from "node:assert/strict";
import fc from "fast-check";
import { concatBytes, MalformedError, runSync } from "../../../world/mod.ts";
import { decodeFieldsInSteps, ELEMENTS_MAX, STRING_BYTES_MAX } from "./codec/mod.ts";
import {
  type ApiName,
  APIS,
  decodeRequest,
  encodeResponse,
  type Request,
  type RequestOf,
  UnsupportedRequestError,
} from "./frames.ts";
import type { ApiSchema, FieldOptions, Fields, FieldType } from "./codec/mod.ts";
import { encodeRequest } from "./client/mod.ts";
import { WireReader } from "./codec/mod.ts";

/** One version of an API. */
interface ApiVersion {
  api: ApiName;
  schema: ApiSchema;
  version: number;
  isFlexible: boolean;
}

const API_VERSIONS: readonly ApiVersion[] = (Object.entries(APIS) as [ApiName, ApiSchema][])
  .flatMap(([api, schema]) => {
    const [first, last] = schema.versions;
    return Array.from({ length: last - first + 1 }, (_, index) => {
      const version = first + index;
      return { api, schema, version, isFlexible: version >= schema.flexible };
    });
  });

const BYTES = fc.uint8Array({ maxLength: 20 });
const SCALARS: Readonly<Record<string, fc.Arbitrary<unknown>>> = {
  bool: fc.boolean(),
  int8: fc.integer({ min: -128, max: 127 }),
  int16: fc.integer({ min: -32768, max: 32767 }),
  int32: fc.integer(),
  int64: fc.maxSafeInteger(),
  float64: fc.double(),
  id64: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  uuid: fc.uuid(),
  string: fc.string({ unit: "grapheme", maxLength: 50 }),
  bytes: BYTES,
  records: BYTES,
};

function optionsOf(field: Fields[string]): FieldOptions {
  return typeof field === "object" && "type" in field ? field : { type: field };
}

/** Generates a random value for a schema, omitting the fields that are absent in the version. */
function anyFields(fields: Fields, version: number): fc.Arbitrary<Record<string, unknown>> {
  const values: Record<string, fc.Arbitrary<unknown>> = {};
  for (const [name, field] of Object.entries(fields)) {
    const { type, since = 0, until = Infinity, nullable = Infinity } = optionsOf(field);
    if (version < since || version > until) continue;
    const value = anyValue(type, version);
    values[name] = version >= nullable ? fc.option(value) : value;
  }
  return fc.record(values, { noNullPrototype: true });
}

function anyValue(type: FieldType, version: number): fc.Arbitrary<unknown> {
  if (typeof type === "string") return SCALARS[type]!;
  if (type instanceof Array) return fc.array(anyValue(type[0], version), { maxLength: 3 });
  return anyFields(type as Fields, version);
}

/** Asserts that the decoded value equals the encoded one and has all fields of the schema. */
function assertSame(decoded: unknown, encoded: unknown, type: FieldType, version: number): void {
  if (encoded === null || typeof type === "string") return assert.deepEqual(decoded, encoded);
  if (type instanceof Array) {
    const [left, right] = [decoded, encoded] as [unknown[], unknown[]];
    assert.equal(left.length, right.length);
    return left.forEach((value, index) => assertSame(value, right[index], type[0], version));
  }
  const [left, right] = [decoded, encoded] as Record<string, unknown>[];
  assert.deepEqual(Object.keys(left!).sort(), Object.keys(type).sort());
  for (const [name, field] of Object.entries(type as Fields)) {
    const { type: fieldType, default: missing } = optionsOf(field);
    if (name in right!) assertSame(left![name], right![name], fieldType, version);
    else if (missing !== undefined) assert.deepEqual(left![name], missing);
  }
}

/** Generates a valid request of a random API and version, together with its unencoded body. */
const anyRequest = fc.constantFrom(...API_VERSIONS).chain(({ api, schema, version }) =>
  fc.record({
    header: fc.record({
      api: fc.constant(api),
      version: fc.constant(version),
      correlationId: fc.integer(),
      clientId: fc.option(fc.string({ unit: "grapheme" })),
    }),
    body: anyFields(schema.request, version),
  })
).map(({ header, body }) => ({ header, body, frame: encodeRequest(header, body) }));

/** Decodes arbitrary bytes. Any error other than the two for invalid input fails the test. */
function decodeAny(frame: Uint8Array): Request | null {
  try {
    return decodeRequest(frame);
  } catch (error) {
    if (error instanceof MalformedError || error instanceof UnsupportedRequestError) return null;
    throw error;
  }
}

Deno.test("decodeRequest() round-trips every version of every API", async () => {
  await fc.assert(
    fc.property(anyRequest, ({ header, body, frame }) => {
      const { body: decoded, apiKey, ...rest } = decodeRequest(frame);
      assert.deepEqual(rest, { ...header });
      assert.equal(apiKey, APIS[header.api].key);
      assertSame(decoded, body, APIS[header.api].request, header.version);
    }),
    { numRuns: 1000 },
  );
});

Deno.test("encodeResponse() round-trips every version of every API", async () => {
  for (const { api, schema, version, isFlexible } of API_VERSIONS) {
    const property = fc.property(anyFields(schema.response, version), fc.integer(), (body, id) => {
      const header = { api, version, correlationId: id };
      // Unchecked cast: the body is generated from the API's schema at run time.
      const reader = new WireReader(concatBytes(encodeResponse(header, body as never)));
      assert.equal(reader.int32(), reader.remainingBytes);
      assert.equal(reader.int32(), id);
      if (isFlexible && api !== "ApiVersions") assert.equal(reader.unsigned(), 0);
      const decoded = runSync(
        decodeFieldsInSteps(schema.response, reader, { version, isFlexible }),
      );
      assertSame(decoded, body, schema.response, version);
      assert.equal(reader.remainingBytes, 0);
    });
    await fc.assert(property, { numRuns: 10 });
  }
});

Deno.test("decodeRequest() rejects a request that is truncated at any position", async () => {
  await fc.assert(fc.property(anyRequest, fc.nat(), ({ frame }, at) => {
    assert.throws(() => decodeRequest(frame.subarray(0, at % frame.length)), MalformedError);
  }));
});

Deno.test("decodeRequest() throws only the expected errors for arbitrary bytes", async () => {
  const anyEnd = fc.tuple(fc.constantFrom(...API_VERSIONS), fc.uint8Array({ maxLength: 300 }))
    .map(([{ schema, version }, rest]) =>
      concatBytes([Uint8Array.of(0, schema.key, 0, version, 0, 0, 0, 0, 0, 0), rest])
    );
  const corrupt = fc.tuple(anyRequest, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1 }))
    .map(([{ frame }, changes]) => {
      const bytes = frame.slice();
      for (const [at, value] of changes) bytes[at % bytes.length] = value;
      return bytes;
    });
  const anything = fc.oneof(fc.uint8Array({ maxLength: 100 }), anyEnd, corrupt);
  await fc.assert(
    fc.property(anything, (frame) => {
      decodeAny(frame);
    }),
    { numRuns: 3000 },
  );
});

/** Returns the start of a version 1 Metadata request that declares `count` topics. */
function metadataRequest(count: number): Uint8Array {
  const bytes = new Uint8Array(14);
  const view = new DataView(bytes.buffer);
  view.setInt16(0, APIS.Metadata.key);
  view.setInt16(2, 1);
  view.setInt32(10, count);
  return bytes;
}

Deno.test("decodeRequest() rejects an array count that exceeds the request's content", () => {
  assert.throws(
    () => decodeRequest(metadataRequest(2 ** 31 - 1)),
    /limit of 100000 array elements/,
  );
  assert.throws(() => decodeRequest(metadataRequest(ELEMENTS_MAX)), /Truncated input/);
  assert.throws(() => decodeRequest(metadataRequest(-2)), /Invalid length -2 near byte/);
});

Deno.test("decodeRequest() applies the element limit across all arrays", () => {
  const topics = [1, 2].map((name) => ({
    name: `${name}`,
    partitions: new Array(ELEMENTS_MAX / 2).fill({ partitionIndex: 1, offset: 1 }),
  }));
  const header = { api: "DeleteRecords", version: 2, clientId: null, correlationId: 1 } as const;
  const encode = (body: RequestOf<"DeleteRecords">) => encodeRequest(header, body);
  assert.ok(decodeRequest(encode({ topics: topics.slice(1), timeoutMs: 1 })));
  assert.throws(
    () => decodeRequest(encode({ topics, timeoutMs: 1 })),
    /limit of 100000 array elements/,
  );
});

Deno.test("decodeRequest() reports the unsupported API and version", () => {
  const header = Uint8Array.of(0, 18, 0, 99, 0, 0, 0, 7);
  const newer = { api: "ApiVersions", header: { apiKey: 18, version: 99, correlationId: 7 } };
  assert.throws(() => decodeRequest(header), newer);
  header[1] = 127;
  assert.throws(() => decodeRequest(header), {
    api: null,
    message: /API with key 127 is not supported/,
  });
});

Deno.test("decodeRequest() skips unknown tagged fields", () => {
  const frame = encodeRequest(
    { api: "Heartbeat", version: 4, clientId: "c", correlationId: 1 },
    { groupId: "g", generationId: 1, memberId: "m", groupInstanceId: null },
  );
  const tagged = concatBytes([frame.subarray(0, -1), Uint8Array.of(1, 9, 3, 1, 2, 3)]);
  assert.deepEqual(decodeRequest(tagged), decodeRequest(frame));
});

Deno.test("Records are decoded and encoded without copying", () => {
  const records = new Uint8Array(10_000).fill(7);
  const frame = encodeRequest(
    { api: "Produce", version: 9, clientId: "c", correlationId: 1 },
    { acks: -1, timeoutMs: 1, topicData: [{ name: "t", partitionData: [{ index: 0, records }] }] },
  );
  const request = decodeRequest(frame);
  assert.ok(request.api === "Produce");
  const received = request.body.topicData[0]?.partitionData[0]?.records;
  assert.deepEqual(received, records);
  assert.equal(received?.buffer, frame.buffer);

  const parts = encodeResponse(
    { api: "Fetch", version: 4, correlationId: 1 },
    {
      errorCode: 0,
      responses: [{
        topic: "t",
        partitions: [{
          partitionIndex: 0,
          errorCode: 0,
          highWatermark: 5,
          records: [received, received],
        }],
      }],
    },
  );
  assert.equal(parts.filter((part) => part === received).length, 2);
});

Deno.test("encodeResponse() stays valid with a null in a non-nullable version, or an oversized string", () => {
  const parts = encodeResponse(
    { api: "Metadata", version: 1, correlationId: 1 },
    { brokers: [], topics: [{ errorCode: 3, name: null, topicId: "", partitions: [] }] },
  );
  const name = concatBytes(parts).subarray(-7, -5);
  assert.deepEqual([...name], [0, 0]);

  const [message] = encodeResponse(
    { api: "DescribeCluster", version: 0, correlationId: 1 },
    { errorCode: 42, errorMessage: "é".repeat(STRING_BYTES_MAX), clusterId: "c", brokers: [] },
  ).filter((part) => part.length > 1000);
  assert.equal(message?.length, STRING_BYTES_MAX - 1, "no half of a character");
});

/** Requests captured from real clients: client, API, version and bytes in hex. */
const CAPTURED = (await Deno.readTextFile(new URL("./captured_requests.txt", import.meta.url)))
  .trim().split("\n").map((line) => {
    const [client, api, version, digits] = line.split(" ") as [string, ApiName, string, string];
    return { client, api, version: Number(version), frame: Uint8Array.fromHex(digits) };
  });

for (const client of new Set(CAPTURED.map((captured) => captured.client))) {
  Deno.test(`decodeRequest() consumes every byte that ${client} sends`, () => {
    for (const { api, version, frame } of CAPTURED.filter((other) => other.client === client)) {
      const request = decodeRequest(frame);
      assert.deepEqual([request.api, request.version], [api, version]);
      assert.deepEqual(encodeRequest(request, request.body), frame, `${api} ${version}`);
    }
  });
}
