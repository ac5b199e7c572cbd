import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { connect, type TLSSocket } from "node:tls";
import { avoidOutputCopy, DENO_CHECKED, freeChunk } from "./ciphertext_stream.ts";

Deno.test("freeChunk() frees a buffer only if the chunk covers all of it", () => {
  const bytes = new Uint8Array(100_000);
  freeChunk(bytes.subarray(1));
  assert.ok(!bytes.buffer.detached);
  freeChunk(bytes);
  assert.ok(bytes.buffer.detached);
});

Deno.test("avoidOutputCopy() makes the checked Deno write its own buffer", async () => {
  const written = Promise.withResolvers<Uint8Array>();
  const tls = connect({ socket: new Duplex({ read() {}, write: written.resolve }) });
  const handle = (tls as TLSSocket & { _handle: { drainEncOut(): Uint8Array } })._handle;
  const drain = handle.drainEncOut.bind(handle);
  let drained: Uint8Array | undefined;
  handle.drainEncOut = () => drained = drain();
  avoidOutputCopy(tls);
  const hello = await written.promise;
  assert.deepEqual(new Uint8Array(hello), drained);
  if (Deno.version.deno === DENO_CHECKED) assert.equal(hello.buffer, drained?.buffer);
  tls.destroy();
});
