import assert from "node:assert/strict";
import { findFreePorts, mustBeFree } from "./free_ports.ts";

Deno.test("mustBeFree() reports the ports that are in use", () => {
  const [free, used] = findFreePorts(2) as [number, number];
  const listener = Deno.listen({ hostname: "127.0.0.1", port: used });
  try {
    assert.throws(() => mustBeFree([free, used]), {
      name: "FailureError",
      message: RegExp(` ${used}\\.`),
    });
  } finally {
    listener.close();
  }
  mustBeFree([free, used]);
});
