import assert from "node:assert/strict";
import fc from "fast-check";
import { RequestWriter } from "../../wire/mod.ts";
import { type Protocol, protocolOf } from "./protocol.ts";

const MAX_FRAME_BYTES = 16 * 1024 * 1024;
/** Maximum number of bytes needed to detect a protocol. */
const ENOUGH_BYTES = 6;

const latin = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

/** The first bytes of sample connections, with the expected protocol. */
const BEGINNINGS: [begin: Uint8Array, protocol: Protocol][] = [
  [latin("GET / HTTP/1.1\r\n"), "http"],
  [latin("POST /topics HTTP/1.1\r\n"), "http"],
  [latin("PRI * HTTP/2.0\r\n"), "http"],
  [latin("QUERY /topics HTTP/1.1\r\n"), "http"],
  // ClientHello messages of 512 and 315 bytes, as Java and OpenSSL send them.
  [Uint8Array.of(22, 3, 1, 2, 0, 1, 0, 1, 252), "tls"],
  [Uint8Array.of(22, 3, 3, 1, 59, 1, 0, 1, 55), "tls"],
  // A TLS alert is not a ClientHello. It isn't a valid text frame either, so the text session
  // rejects it.
  [Uint8Array.of(21, 3, 3, 0, 2, 2, 10), "text"],
  // ApiVersions with a length of 128, which is the ambiguous case.
  [Uint8Array.of(0, 0, 0, 128, 0, 18, 0, 4, 0, 0, 0, 1), "kafka"],
  [Uint8Array.of(0, 0, 0, 26, 0, 18, 0, 0, 0, 0, 0, 1), "kafka"],
  [Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0), "kafka"],
  // One byte above the maximum request size.
  [Uint8Array.of(1, 0, 0, 1, 0, 0, 0, 0), "text"],
  [Uint8Array.of(0, 0, 0, 0), "text"],
  [Uint8Array.of(255, 255, 255, 255), "text"],
  [latin("hello\r\n"), "text"],
];

Deno.test("protocolOf() detects every protocol within six bytes, which may arrive one at a time", () => {
  for (const [begin, protocol] of BEGINNINGS) {
    let found: Protocol | null = null;
    for (let count = 0; found === null; count++) {
      assert.ok(count <= ENOUGH_BYTES, `${begin} is not recognized`);
      found = protocolOf(begin.subarray(0, count), MAX_FRAME_BYTES);
    }
    assert.equal(found, protocol, `${begin}`);
    assert.equal(protocolOf(begin, MAX_FRAME_BYTES), protocol);
  }
});

Deno.test("protocolOf() detects text clients regardless of the length of their first frame", async () => {
  await fc.assert(fc.property(fc.integer({ min: 0, max: 200_000 }), (payloadBytes) => {
    const writer = new RequestWriter();
    writer.addPut("t", new Uint8Array(payloadBytes));
    const first = writer.bytes.slice(0, ENOUGH_BYTES);
    assert.equal(protocolOf(first, MAX_FRAME_BYTES), "text");
    assert.ok([null, "text"].includes(protocolOf(first.subarray(0, 4), MAX_FRAME_BYTES)));
  }));
});
