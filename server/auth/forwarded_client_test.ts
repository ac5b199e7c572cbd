import assert from "node:assert/strict";
import { forwardedClient } from "./access_control.ts";

Deno.test("forwardedClient() trusts only configured proxies", () => {
  const isProxy = (host: string) => /^10\.|^\[fd00:/.test(host);
  const clientOf = (remote: string, forwardedFor: string) =>
    forwardedClient(remote, { forwardedFor, isProxy });
  assert.equal(clientOf("10.0.0.1:5", "203.0.113.7"), "203.0.113.7:0");
  assert.equal(clientOf("10.0.0.1:5", "203.0.113.7, 10.0.0.2"), "203.0.113.7:0");
  assert.equal(clientOf("[fd00::1]:5", "[2001:db8::7]:4711"), "[2001:db8::7]:0");
  assert.equal(clientOf("10.0.0.1:5", "2001:db8::7"), "[2001:db8::7]:0");
  assert.equal(clientOf("10.0.0.1:5", "203.0.113.7:4711"), "203.0.113.7:0");
  // Addresses that the client added to the header itself are ignored.
  assert.equal(clientOf("10.0.0.1:5", "127.0.0.1, 10.0.0.9, 203.0.113.7"), "203.0.113.7:0");
  assert.equal(clientOf("203.0.113.7:5", "127.0.0.1"), "203.0.113.7:5");
  for (const text of ["", "unknown", "1.2.3.4, nonsense"]) {
    assert.equal(clientOf("10.0.0.1:5", text), "10.0.0.1:5");
  }
});
