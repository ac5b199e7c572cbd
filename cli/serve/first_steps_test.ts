import assert from "node:assert/strict";
import { firstSteps } from "./first_steps.ts";

Deno.test("firstSteps() suggests commands that work for this node", () => {
  const open = { address: "127.0.0.1:8080", createsTopics: true, passwordFile: null, tls: null };
  assert.deepEqual(firstSteps("walrus", open), [
    "Try: walrus cli put logs hello",
    "Then: walrus cli tail logs --from earliest",
    "Or open http://127.0.0.1:8080 in a browser",
  ]);
  const tls = { certificate: "node.pem", key: "node.key", authority: null };
  const [create, , , browser] = firstSteps("walrus", {
    address: "127.0.0.1:9000",
    createsTopics: false,
    passwordFile: "password",
    tls,
  });
  const flags = "--addr 127.0.0.1:9000 --tls-ca node.pem --password-file password";
  assert.equal(create, `Try: walrus cli ${flags} topics create logs`);
  assert.equal(browser, "Or open https://127.0.0.1:9000 in a browser");
});
