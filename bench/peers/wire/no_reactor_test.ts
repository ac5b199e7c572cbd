import assert from "node:assert/strict";
import { patchedSource } from "./no_reactor.ts";

Deno.test("The patch that turns off the reactor applies to the current source", () => {
  assert.match(patchedSource(), /openSockets\(\{ isDisabled: true \}\)/);
});
