import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { until } from "../../tests/cluster/load.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import type { Cluster } from "../protocols/http/api.ts";

/** Each causes a warning in the topic `payroll`. */
const PROBLEMS: Record<string, (client: WalrusClient) => Promise<unknown>> = {
  "under-replicated segments": (client) =>
    client.http("PUT /v1/cluster/expected-nodes", { count: 3 }),
  "lost jobs": async (client) => {
    await client.queue("payroll", "payroll-queue").create();
    await client.produce("payroll", ["a", "b"]);
    await client.queue("payroll", "payroll-queue").counts();
    await client.http("POST /v1/topics/payroll/trim", { offset: 2 });
  },
};

for (const [name, cause] of Object.entries(PROBLEMS)) {
  Deno.test(`A user who may only describe the cluster learns of ${name}, but of no name`, async () => {
    await using node = await startTestNode({ replicationFactor: 3 });
    await using admin = await WalrusClient.connect(node.address, LONG_TIMEOUT);
    await admin.createTopic("payroll", { settings: { "backup.enable": false } });
    await cause(admin);
    const severitiesIn = ({ problems }: Cluster) => problems.map(({ severity }) => severity);
    const whole = () => admin.http<Cluster>("GET /v1/cluster");
    await until(
      "the problem is found",
      async () => severitiesIn(await whole()).includes("warning"),
    );
    const expected = severitiesIn(await whole());
    const add = [
      { resource: "cluster", operation: "describe", name: "", isPrefix: false } as const,
    ];
    const login = { user: "monitor", password: "a long password of the monitor" };
    await node.node.broker.users.alterAcls("monitor", { add });
    await node.node.broker.users.put("monitor", { password: login.password });
    await using monitor = await WalrusClient.connect(node.address, { ...LONG_TIMEOUT, ...login });
    const seen = await monitor.http<Cluster>("GET /v1/cluster");
    assert.deepEqual(severitiesIn(seen), expected);
    assert.doesNotMatch(JSON.stringify(seen), /payroll/);
  });
}
