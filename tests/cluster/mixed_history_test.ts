import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type {
  GroupChanges,
  GroupDetails,
  GroupPage,
  QueueHistory,
} from "../../server/protocols/http/api.ts";
import { exportLastRelease, WORKING_TREE } from "../compatibility/builds.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { until } from "./mod.ts";
import { install, withClusterOf } from "./upgrades.ts";

Deno.test("A node explains lag and shifts offsets beside nodes of the last release", () =>
  withClusterOf(exportLastRelease(), async (running) => {
    const node = running.nodes[0]!;
    await install(node, WORKING_TREE);
    await running.restart();
    await using client = await WalrusClient.connect(node.clientAddress, LONG_TIMEOUT);
    await client.register("t", { partitions: 3 });
    await client.http(
      "POST /v1/topics/t/messages",
      [0, 0, 1, 2].map((partition) => ({ partition, value: "x" })),
    );
    await client.http("PUT /v1/topics/t/queues/q", { settings: {} });
    const { changes } = await client.http<GroupChanges>("POST /v1/groups/g/reset", {
      topic: "t",
      partition: 0,
      shiftBy: 1,
    });
    assert.equal(changes[0]!.to, 1);
    await until("the age of each partition is known", async () => {
      const { lag, offsets } = await client.http<GroupDetails>("GET /v1/groups/g");
      return lag === 3 && offsets.every(({ lagMs }) => lagMs !== null);
    });
    assert.ok((await client.http<GroupPage>("GET /v1/groups?trend=true")).groups[0]!.trend);
    assert.ok((await client.http<QueueHistory>("GET /v1/topics/t/queues/q/history")).available);
  }));
