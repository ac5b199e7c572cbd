/**
 * Checks the metrics, the alerts and the dashboard with a real Prometheus that scrapes a real
 * cluster.
 *
 * @module
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { WalrusClient } from "../../client/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import {
  defineRowMetrics,
  formatMetrics,
  gauge,
  MetricRegistry,
  PROMETHEUS_FORMAT,
} from "../../server/metrics/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { HOSTILE_NAMES } from "./hostile_names.ts";
import { openTransaction, startProgram, until, valueOf, withCluster } from "./mod.ts";

const FILES = fileURLToPath(new URL("../../packaging/files", import.meta.url));
const test = testThatNeeds("prometheus", "promtool");

interface Dashboard {
  panels: { title: string; targets: { expr: string; legendFormat: string }[] }[];
}

interface QueryResult {
  result: { metric: Record<string, string>; value: [number, string] }[];
}

interface RuleGroups {
  groups: [{ rules: { health: string }[] }];
}

function promtool(args: readonly string[], input = ""): void {
  const { status, stderr, stdout } = spawnSync("promtool", args, { input, encoding: "utf8" });
  assert.equal(status, 0, stdout + stderr);
}

/** Starts a Prometheus that scrapes the targets and evaluates the alerts every second. */
async function startPrometheus(folder: string, targets: readonly string[]) {
  const address = `127.0.0.1:${findFreePorts(1)[0]}`;
  const file = `${folder}/prometheus.json`;
  const config = {
    global: { scrape_interval: "1s", evaluation_interval: "1s" },
    rule_files: [`${FILES}/alerts.yaml`],
    scrape_configs: [{ job_name: "walrus", static_configs: [{ targets }] }],
  };
  await Deno.writeTextFile(file, JSON.stringify(config));
  const program = startProgram([
    "prometheus",
    `--config.file=${file}`,
    `--storage.tsdb.path=${folder}/tsdb`,
    `--web.listen-address=${address}`,
    "--log.level=error",
  ], () => {});
  const get = async <T>(path: string): Promise<T> => {
    const { data, error } = await (await fetch(`http://${address}/api/v1/${path}`)).json();
    assert.ifError(error);
    return data;
  };
  return {
    rules: async () => (await get<RuleGroups>("rules")).groups[0].rules,
    /** Waits until the query returns a number that has these labels. */
    untilData: (query: string, labels: readonly string[] = []) =>
      until(`${query} has data`, async () => {
        const { result } = await get<QueryResult>(`query?${new URLSearchParams({ query })}`);
        return result.some(({ metric, value }) =>
          Number.isFinite(Number(value[1])) && labels.every((label) => label in metric)
        );
      }),
    [Symbol.asyncDispose]: () => program.kill("SIGKILL"),
  };
}

test("promtool accepts the alerting rules", () => {
  promtool(["check", "rules", "--lint-fatal", `${FILES}/alerts.yaml`]);
});

test("promtool accepts the metrics with any name in a label", async () => {
  const registry = new MetricRegistry();
  const rows = () => HOSTILE_NAMES.map((group) => ({ group }));
  const lag = { walrus_lag: gauge("The lag.", () => 1) };
  registry.register(undefined, { metrics: [defineRowMetrics({ rows, labels: ["group"] }, lag)] });
  const options = { format: PROMETHEUS_FORMAT, scheduler: new RealClock().scheduler };
  promtool(["check", "metrics"], await formatMetrics(await registry.collect(), options));
});

test("Prometheus scrapes a cluster", (t) =>
  inFolder(async (folder) => {
    await Deno.mkdir(`${folder}/bucket`);
    const environment = {
      WALRUS_BUCKET: `file://${folder}/bucket`,
      WALRUS_BACKUP_INTERVAL_MS: "1000",
    };
    await withCluster(environment, async ({ clientPorts }) => {
      const targets = clientPorts.map((port) => `127.0.0.1:${port}`);
      await using prometheus = await startPrometheus(folder, targets);
      // A rate needs a sample from before the load.
      await prometheus.untilData(`count(walrus_node_info) == ${targets.length}`);
      await using client = await WalrusClient.connect(targets[0]!, LONG_TIMEOUT);
      await client.register("orders");
      await client.http("PUT /v1/topics/orders/queues/mail", { settings: {} });
      for (let i = 0; i < 20; i++) await client.put("orders", `${i}`);
      await client.commit("orders", 1, { group: "billing" });
      await openTransaction(clientPorts[0]!, { id: "slow", topic: "orders" });
      await client.fetch("orders", 0);
      await t.step("The tail cache reports its usage", async () => {
        // Only a group commit with several busy partitions uses the cache. This burst also
        // waits for admission, which a panel shows.
        const topics = Array.from({ length: 12 }, (_, i) => `busy-${i}`);
        for (const topic of topics) await client.register(topic);
        await until("the cache is in use", async () => {
          await Promise.all(
            topics.map((topic) => client.produce(topic, Array(50).fill("x".repeat(10_000)))),
          );
          return await valueOf(clientPorts[0]!, "walrus_memory_pool_used_bytes", {
            pool: "tail_cache",
          }) > 0;
        });
      });

      const { panels }: Dashboard = JSON.parse(await Deno.readTextFile(`${FILES}/grafana.json`));
      for (const panel of panels) {
        await t.step(`The panel "${panel.title}" has data`, async () => {
          for (const { expr, legendFormat } of panel.targets) {
            const query = expr.replaceAll("$job", "walrus").replaceAll("$__rate_interval", "5m");
            await prometheus.untilData(query, legendFormat.match(/(?<=\{\{)\w+/g) ?? []);
            // `or vector(0)` would hide a missing metric.
            for (const [selector] of query.matchAll(/\w+\{.*?\}/g)) {
              await prometheus.untilData(selector);
            }
          }
        });
      }
      await t.step("promtool accepts the metrics of each node", async () => {
        await prometheus.untilData("walrus_queue_blocked", ["reason"]);
        for (const target of targets) {
          promtool(["check", "metrics"], await (await fetch(`http://${target}/metrics`)).text());
        }
      });
      await t.step("Each alerting rule is evaluated without an error", async () => {
        assert.deepEqual(
          (await prometheus.rules()).filter(({ health }) => health !== "ok"),
          [],
        );
      });
    });
  }));
