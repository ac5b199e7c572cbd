import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { Cluster } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { nodesOf, requestOnce, until, withCluster } from "./mod.ts";
import { requestHttp } from "./reports.ts";

const ZONES = "aabbcc";
const PARTITIONS = 12;
const ENVIRONMENT = { WALRUS_MONITOR_CHECK_MS: "500", WALRUS_REPAIR_AFTER_MS: "3000" };

Deno.test("Six nodes in three zones serve all partitions while any one zone is down", async () => {
  await withCluster(ENVIRONMENT, async ({ clientPorts, cluster, nodes, restart }) => {
    const overview = (port: number) => requestHttp<Cluster>(port, "GET /v1/cluster");
    const zoneCountsAt = async (port: number) =>
      (await overview(port)).segments.map(({ segments }) =>
        new Set(segments.at(-1)!.replicas.map((id) => ZONES[id - 1])).size
      );
    const listed = await nodesOf(clientPorts[0]!);
    assert.equal(listed.map(({ zone }) => zone).join(""), ZONES);
    assert.deepEqual([...new Set(listed.map(({ machine }) => machine))], [Deno.hostname()]);
    {
      await using client = await WalrusClient.connect(cluster.addresses, LONG_TIMEOUT);
      await client.register("orders", { partitions: PARTITIONS });
    }

    for (const zone of "ca") {
      for (const [i, node] of nodes.entries()) if (ZONES[i] === zone) await node.kill();
      const port = clientPorts.find((_, i) => ZONES[i] !== zone)!;
      for (let i = 0; i < PARTITIONS; i++) {
        await until(
          `partition ${i} accepts a message without zone ${zone}`,
          async () => (await requestOnce(port, `PUT orders/${i} without ${zone}`)).startsWith("OK"),
        );
      }
      await until(
        "no open segment has a replica in the zone",
        async () => (await zoneCountsAt(port)).every((count) => count === 2),
      );
      await restart();
      await until("check is quiet, and all open segments are in three zones", async () => {
        const { problems } = await overview(port);
        return problems.every(({ severity }) => severity === "note") &&
          (await zoneCountsAt(port)).every((count) => count === 3);
      });
    }
  }, { nodes: ZONES.length, environmentOf: (id) => ({ WALRUS_ZONE: ZONES[id - 1]! }) });
});
