import assert from "node:assert/strict";
import { startTestNode } from "../../../../tests/helpers/test_node.ts";

Deno.test("/ready responds while a status report hangs, and explains why the node isn't ready", async () => {
  await using started = await startTestNode();
  const { broker } = started.node;
  const get = async (path: string) => {
    const response = await fetch(`http://${started.address}${path}`);
    return [response.status, await response.text()];
  };
  const [begun, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const status = broker.status.bind(broker);
  broker.status = () => {
    begun.resolve();
    return released.promise.then(status);
  };
  const report = get("/v1/cluster");
  await Promise.race([begun.promise, report.then(() => assert.fail("the report did not wait"))]);
  assert.deepEqual(await get("/ready"), [200, "ready\n"]);
  broker.notReadyReason = () => "it is stopping";
  assert.deepEqual(await get("/ready"), [503, "it is stopping\n"]);
  released.resolve();
  await report;
});
