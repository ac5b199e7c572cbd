/**
 * A cluster of one release, with light clients. Each of its three nodes has its own zone, file
 * system and boot id.
 *
 * @module
 */

import type { Cluster } from "../../../server/protocols/http/api.ts";
import { LOCAL_NODES, type LocalNode } from "../../../tools/local/mod.ts";
import { FaultyVolume } from "../../helpers/world/mod.ts";
import type { Findings } from "../day/findings.ts";
import { Load } from "../day/load.ts";
import { createTopics, type Run, startSite } from "../day/setup.ts";
import type { HostOptions, Site } from "../day/site.ts";

/** These three wait for all replicas by default, so they may lose nothing. */
const CLIENTS = ["java-classic", "confluent-kafka", "franz-go"] as const;
/** A day of this length has the default balancing. */
const DURATION_MS = 3_600_000;
const VOLUME_MIB = 2048;
const WITH_BOOT_ID = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"';

/** The host of a node. */
export interface Host {
  readonly node: LocalNode;
  readonly volume: FaultyVolume;
  readonly bootIdPath: string;
}

/** A running cluster under load. */
export interface Subject {
  readonly site: Site;
  readonly hosts: readonly Host[];
  readonly load: Load;
  readonly findings: Findings;
}

/** Starts the cluster and its clients. `stack` ends them. */
export async function startSubject(
  executable: string,
  { findings, stack }: Pick<Run, "findings" | "stack">,
): Promise<Subject> {
  const machines = [];
  for (let i = 0; i < LOCAL_NODES; i++) {
    const volume = stack.use(await FaultyVolume.open({ sizeMiB: VOLUME_MIB }));
    const bootIdPath = `${findings.folder}/boot-id-${i + 1}`;
    await renewBootId(bootIdPath);
    machines.push({ volume, bootIdPath });
  }
  const run = { clients: CLIENTS, durationMs: DURATION_MS, findings, stack };
  const site = await startSite("primary", { ...run, executable, hosts: machines.map(optionsOf) });
  await createTopics({ ...run, primary: site });
  const load = stack.use(new Load(findings));
  await load.start(CLIENTS, site);
  const hosts = machines.map((machine, i) => ({ ...machine, node: site.nodes[i]! }));
  return { site, hosts, load, findings };
}

function optionsOf({ bootIdPath, volume }: Omit<Host, "node">, index: number): HostOptions {
  const prefix = ["unshare", "--mount", "sh", "-c", WITH_BOOT_ID, bootIdPath];
  return {
    dataDir: `${volume.path}/data`,
    environment: { WALRUS_ZONE: `zone-${index + 1}` },
    namespace: { host: "127.0.0.1", joinHost: "127.0.0.1", prefix },
  };
}

function renewBootId(path: string): Promise<void> {
  return Deno.writeTextFile(path, `${crypto.randomUUID()}\n`);
}

/** Ends a node, and drops all writes that it hasn't synced. */
export async function cutPower(site: Site, { bootIdPath, node, volume }: Host): Promise<void> {
  await site.kill(node);
  volume.cutPower();
  await volume.restart();
  await renewBootId(bootIdPath);
}

/** Returns the host whose node leads the most partitions. */
export async function busiestHost({ hosts, site }: Subject): Promise<Host> {
  await using admin = await site.connect();
  const { nodes } = await admin.http<Cluster>("GET /v1/cluster");
  const { id } = nodes.reduce((a, b) => b.leaderCount > a.leaderCount ? b : a);
  return hosts.find(({ node }) => node.options.nodeId === id)!;
}
