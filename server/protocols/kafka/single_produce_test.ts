import assert from "node:assert/strict";
import { concatBytes } from "../../../world/mod.ts";
import { encodeRequest, type SentRequest } from "./client/mod.ts";
import { decodeRequest, encodeResponse, type RequestOf } from "./frames.ts";
import { responseBytesOf, SingleProduceReader, writeProduceResponse } from "./single_produce.ts";
import { WireWriter } from "./codec/mod.ts";

const VERSIONS = [3, 4, 5, 6, 7, 8, 9];
const RECORDS = Uint8Array.of(1, 2, 3, 200);

function requestOf(
  fields: Partial<SentRequest<"Produce">> = {},
  { version = 9, clientId = "me" }: { version?: number; clientId?: string | null } = {},
): Uint8Array {
  const topicData = [{ name: "logs", partitionData: [{ index: 5, records: RECORDS }] }];
  const header = { api: "Produce", version, clientId, correlationId: 70_000 } as const;
  return encodeRequest(header, { acks: -1, timeoutMs: 1000, topicData, ...fields });
}

Deno.test("SingleProduceReader.read() matches the generic decoder in all versions", () => {
  const reader = new SingleProduceReader();
  for (const version of VERSIONS) {
    for (const name of ["logs", "l".repeat(249), "other", "logs"]) {
      for (const clientId of [null, "", "me"]) {
        const topicData = [{ name, partitionData: [{ index: 5, records: RECORDS }] }];
        const frame = requestOf({ acks: 1, topicData }, { version, clientId });
        const bytes = concatBytes([Uint8Array.of(9, 9), frame, Uint8Array.of(0, 0, 0, 0)]);
        assert.ok(reader.read(bytes, 2, 2 + frame.length), `${version} ${name} ${clientId}`);
        const { recordsEnd, recordsStart, ...found } = reader;
        const { body, ...expected } = decodeRequest(frame);
        assert.deepEqual(
          { ...found },
          {
            version: expected.version,
            correlationId: expected.correlationId,
            acks: (body as { acks: number }).acks,
            topic: name,
            index: 5,
          },
        );
        assert.deepEqual(bytes.subarray(recordsStart, recordsEnd), RECORDS);
      }
    }
  }
});

Deno.test("SingleProduceReader.read() leaves all other requests to the generic decoder", () => {
  const partition = { index: 0, records: RECORDS };
  const topic = { name: "logs", partitionData: [partition] };
  const unusual: Partial<SentRequest<"Produce">>[] = [
    { transactionalId: "t" },
    { transactionalId: "" },
    { acks: 2 },
    { acks: -2 },
    { topicData: [] },
    { topicData: [topic, topic] },
    { topicData: [{ name: "logs", partitionData: [] }] },
    { topicData: [{ name: "logs", partitionData: [partition, partition] }] },
    { topicData: [{ name: "logs", partitionData: [{ index: 0, records: null }] }] },
    { topicData: [{ ...topic, name: "" }] },
    { topicData: [{ ...topic, name: "größe" }] },
    { topicData: [{ ...topic, name: "l".repeat(250) }] },
  ];
  const reader = new SingleProduceReader();
  for (const version of VERSIONS) {
    for (const fields of unusual) {
      const frame = requestOf(fields, { version });
      assert.equal(reader.read(frame, 0, frame.length), false, JSON.stringify(fields));
    }
  }
  const other = encodeRequest(
    { api: "Metadata", version: 9, clientId: "me", correlationId: 1 },
    { topics: null },
  );
  assert.equal(reader.read(other, 0, other.length), false);
});

Deno.test("SingleProduceReader.read() doesn't misparse truncated, padded or corrupt frames", () => {
  const reader = new SingleProduceReader();
  for (const version of VERSIONS) {
    const frame = requestOf({}, { version });
    // The bytes after the frame look like a valid continuation.
    const bytes = concatBytes([frame, frame]);
    for (let end = 0; end < bytes.length; end++) {
      assert.equal(reader.read(bytes, 0, end), end === frame.length, `${end}`);
    }
    for (let at = 0; at < frame.length; at++) {
      for (const byte of [0x7f, 0x80, 0xff]) {
        const changed = frame.slice();
        changed[at] = byte;
        if (!reader.read(changed, 0, changed.length)) continue;
        const { acks, correlationId, index, recordsStart, topic } = reader;
        const { body, ...header } = decodeRequest(changed);
        const { topicData: [found], ...request } = body as RequestOf<"Produce">;
        const { index: expected, records } = found!.partitionData[0]!;
        assert.deepEqual(
          [acks, correlationId, index, topic, changed.subarray(recordsStart, reader.recordsEnd)],
          [request.acks, header.correlationId, expected, found!.name, records],
        );
      }
    }
  }
});

Deno.test("writeProduceResponse() matches the generic encoder in all versions", () => {
  for (const version of VERSIONS) {
    for (const topic of ["logs", "l".repeat(126), "l".repeat(127), "l".repeat(249)]) {
      const header = { version, correlationId: -3, topic, index: 70_000 };
      const place = { firstOffset: 2 ** 40 + 7, startOffset: 2 ** 33, throttleTimeMs: 12 };
      const writer = new WireWriter();
      writeProduceResponse(writer, header, place);
      const expected = encodeResponse(
        { api: "Produce", version, correlationId: -3 },
        {
          responses: [{
            name: topic,
            partitionResponses: [{
              index: header.index,
              errorCode: 0,
              baseOffset: place.firstOffset,
              logStartOffset: place.startOffset,
            }],
          }],
          throttleTimeMs: place.throttleTimeMs,
        },
      );
      assert.deepEqual(concatBytes(writer.parts()), concatBytes(expected), `${version} ${topic}`);
      assert.equal(responseBytesOf(header), writer.lengthBytes);
    }
  }
});
