/**
 * Compares what nodes report to Prometheus with what names it: the alert rules, the Grafana
 * dashboard, and the pages in docs/operating/.
 *
 * @module
 */

import assert from "node:assert/strict";
import { parse } from "yaml";
import { LIMIT_WARNING_RATIO } from "../../server/reports/mod.ts";
import { allMetrics } from "../helpers/all_metrics.ts";

const RUNBOOKS = "docs/operating/runbooks";
/** The text of each page for operators, by path. */
const PAGES = new Map([...await pagesIn("docs/operating"), ...await pagesIn(RUNBOOKS)]);
const { metrics } = await allMetrics();
/** Prometheus adds these to all metrics. */
const TARGET_LABELS = ["instance", "job"];
const METRIC = /\b(?:walrus|process)_[a-z_]+\b/g;
const ALERT = /\bWalrus[A-Z]\w+/g;

interface Rule {
  alert: string;
  expr: string;
  labels: { severity: string };
  annotations: { summary: string; description: string; runbook_url: string };
}

interface Panel {
  title: string;
  description: string;
  fieldConfig: { defaults: { unit: string } };
  targets: { expr: string; legendFormat: string }[];
}

const { groups: [{ rules }] } = parse(await textOf("packaging/files/alerts.yaml")) as {
  groups: [{ rules: Rule[] }];
};
const { panels } = JSON.parse(await textOf("packaging/files/grafana.json")) as { panels: Panel[] };

async function textOf(path: string): Promise<string> {
  return await Deno.readTextFile(new URL(`../../${path}`, import.meta.url));
}

async function pagesIn(directory: string): Promise<[string, string][]> {
  const entries = await Array.fromAsync(
    Deno.readDir(new URL(`../../${directory}`, import.meta.url)),
  );
  const paths = entries.filter(({ name }) => name.endsWith(".md")).map(({ name }) =>
    `${directory}/${name}`
  );
  return await Promise.all(paths.map(async (path) => [path, await textOf(path)]));
}

/** The labels that are compared with a value. */
function labelsIn(selector: string): string[] {
  return [...selector.matchAll(/(\w+)(?:=~|!~|!=|=)"/g)].map(([, label]) => label!);
}

const known = new Map(metrics.map(({ labels, name }) => [name, labels]));
for (const { name, type } of metrics) if (type === "histogram") known.set(`${name}_bucket`, ["le"]);

Deno.test("Names of metrics follow Prometheus' conventions", () => {
  for (const { help, name, type } of metrics) {
    assert.match(name, /^(walrus|process)(_[a-z]+)+$/);
    assert.equal(name.endsWith("_total"), type === "counter", name);
    assert.doesNotMatch(name, /_(ms|percent|count|sum)(_|$)/);
    if (/_(age|duration|timestamp)/.test(name)) assert.match(name, /_seconds$/);
    assert.match(help, /^[A-Z1].*\.$/, name);
  }
});

/**
 * Returns what an expression names but no node reports. `shown`: labels that texts beside it show.
 */
function unknownIn(expr: string, shown: readonly string[]): string[] {
  const names = expr.match(METRIC) ?? [];
  const unknown = names.filter((name) => !known.has(name));
  const wrong = [...expr.matchAll(/\b([a-z_]+)\{([^}]*)\}/g)].flatMap(([, name, selector]) => {
    const labels = [...known.get(name!) ?? [], ...TARGET_LABELS];
    return labelsIn(selector!).filter((label) => !labels.includes(label))
      .map((label) => `${name}{${label}}`);
  });
  const kept = [...expr.matchAll(/\b(?:by|on) \(([^)]*)\)/g)]
    .flatMap(([, labels]) => labels!.split(", "));
  const all = [...names.flatMap((name) => known.get(name) ?? []), ...TARGET_LABELS];
  // An aggregation drops all other labels.
  const left = /\b(?:sum|max|count) /.test(expr) && kept.length > 0 ? kept : all;
  return [
    ...unknown,
    ...wrong,
    ...kept.filter((label) => !all.includes(label)),
    ...shown.filter((label) => !left.includes(label)),
  ];
}

Deno.test("Pages for operators name only metrics and alerts that exist", () => {
  const existing = new Set([...known.keys(), ...rules.map(({ alert }) => alert)]);
  const named = [...PAGES].flatMap(([path, text]) =>
    [...text.match(METRIC) ?? [], ...text.match(ALERT) ?? []].map((name) => ({ name, path }))
  );
  assert.ok(named.length > rules.length);
  assert.deepEqual(named.filter(({ name }) => !existing.has(name)), []);
});

Deno.test("Each alert has a runbook, and the index links to it", () => {
  for (const { alert, annotations } of rules) {
    const [path = "", anchor = ""] = annotations.runbook_url.split("#");
    const section = PAGES.get(path)!.split("\n## ")
      .find((text) => text.split("\n")[0]!.toLowerCase().replaceAll(" ", "-") === anchor);
    assert.ok(section?.includes(`\`${alert}\``), alert);
    const link = `[${alert}](${annotations.runbook_url.slice(RUNBOOKS.length + 1)})`;
    assert.ok(PAGES.get(`${RUNBOOKS}/README.md`)!.includes(link), alert);
  }
});

Deno.test("The alert on limits fires where `check` warns", () => {
  const { expr } = rules.find(({ alert }) => alert === "WalrusNearLimit")!;
  assert.match(expr, new RegExp(`walrus_limit_usage_ratio.* > ${LIMIT_WARNING_RATIO}\\b`));
});

Deno.test("alerts.yaml uses only metrics and labels that exist", () => {
  for (const { alert, annotations, expr, labels } of rules) {
    const text = Object.values(annotations).join("\n");
    const shown = [...text.matchAll(/\$labels\.(\w+)/g)].map(([, label]) => label!);
    assert.deepEqual(unknownIn(expr, shown), [], alert);
    assert.deepEqual((text.match(METRIC) ?? []).filter((name) => !known.has(name)), [], alert);
    assert.match(labels.severity, /^(critical|warning)$/);
  }
});

/** The unit of an expression's result, as Grafana calls it. */
function unitOf(expr: string): string {
  if (expr.includes(" / ")) return "percentunit";
  const [name = ""] = expr.match(METRIC) ?? [];
  const isRate = expr.startsWith("rate(");
  if (name.endsWith("_bytes_total")) return isRate ? "Bps" : "bytes";
  if (name.endsWith("_bytes")) return "bytes";
  if (/_seconds(_bucket)?$/.test(name)) return "s";
  return isRate && name.startsWith("walrus") ? "cps" : "short";
}

Deno.test("grafana.json uses only metrics and labels that exist, with their units", () => {
  assert.ok(panels.length > 5);
  for (const { fieldConfig, targets, title } of panels) {
    for (const { expr, legendFormat } of targets) {
      const shown = [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label]) => label!);
      assert.deepEqual(unknownIn(expr, shown), [], title);
      assert.equal(fieldConfig.defaults.unit, unitOf(expr), title);
    }
  }
});

Deno.test("unknownIn() finds wrong metrics and labels", () => {
  const wrong: [string, string[], string[]][] = [
    ["walrus_nothing > 0", [], ["walrus_nothing"]],
    [`walrus_peer_up{topic="a"}`, [], ["walrus_peer_up{topic}"]],
    ["max by (topic) (walrus_peer_up)", [], ["topic"]],
    ["sum by (job) (walrus_partition_offline)", ["topic"], ["topic"]],
    [`walrus_peer_up{peer="1", job="a"}`, ["peer"], []],
  ];
  for (const [expr, shown, found] of wrong) assert.deepEqual(unknownIn(expr, shown), found, expr);
});
