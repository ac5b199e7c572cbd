/** The steps of `aged_steps.ts` on a small aged cluster. */

import { agedCluster } from "./aged_cluster.ts";
import { AgedSteps } from "./aged_steps.ts";

const SIZE = { terabytes: 0.5, offloaded: 120_000, partitions: 12, segmentMib: 64 };

Deno.test("An aged cluster survives a restart, a zone outage, full disks, a join and a restore", async () => {
  const cluster = await agedCluster("aged", SIZE);
  for (const [, run] of new AgedSteps(cluster).all) await run();
  cluster.finish();
});
