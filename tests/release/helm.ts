/**
 * Installs Helm and the Kubernetes control plane, and renders the packed chart.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { parse, parseAllDocuments } from "yaml";
import { CHART_FILE } from "../../packaging/release/chart.ts";
import { ROOT } from "../../packaging/tools.ts";
import type { DocBlock } from "../docs/doc_blocks.ts";
import { output, RELEASE, shell } from "./artifacts.ts";
import { blocksIn } from "./hosts.ts";

const PACKAGES = [
  "kubernetes-helm=4.2.0",
  "kubernetes-server=1.34.3",
  "kubernetes-client=1.34.3",
  "etcd=3.4.16",
];
const PREFIX = `${ROOT}.cache/kubernetes-${PACKAGES.map((one) => one.split("=")[1]).join("-")}`;

/** The packed chart. */
export const CHART: string = `${RELEASE}/${CHART_FILE}`;
/** The blocks of the chart's page. */
export const PAGE: DocBlock[] = blocksIn("docs/operating/kubernetes.md");
/** The examples of the page. */
export const [PRODUCTION_VALUES, PARENT_VALUES] = PAGE.filter(({ language }) => language === "yaml")
  .map(({ text }) => parse(text)) as [object, object];

/** A Kubernetes object, or a part of one. The API server checks the types. */
// deno-lint-ignore no-explicit-any
export type Manifest = Record<string, any>;

/** Returns the path of a program, and installs it if necessary. */
export async function tool(
  name: "helm" | "kubectl" | "kube-apiserver" | "kube-controller-manager" | "etcd",
): Promise<string> {
  const path = `${PREFIX}/bin/${name}`;
  if (!existsSync(path)) {
    const packages = PACKAGES.join(" ");
    await shell(
      ROOT,
      `micromamba create -qy -p "${PREFIX}" --override-channels -c conda-forge ${packages}`,
    );
  }
  return path;
}

/** Runs Helm in `folder`. */
export async function helm(
  folder: string,
  { args, values }: { args: string[]; values: object },
): Promise<string> {
  await Deno.writeTextFile(`${folder}/values.json`, JSON.stringify(values));
  return await output(folder, [await tool("helm"), ...args, "--values=values.json"]);
}

/** Returns the objects of the release `walrus` in the namespace `logs`. */
export async function render(
  folder: string,
  { chart = CHART, values }: { chart?: string; values: object },
): Promise<Manifest[]> {
  const text = await helm(folder, {
    args: ["template", "walrus", chart, "--namespace=logs"],
    values,
  });
  return parseAllDocuments(text).map((one) => one.toJS());
}

/** Returns the first object of a kind. */
export function objectOf(objects: readonly Manifest[], kind: string): Manifest {
  return objects.find((one) => one.kind === kind)!;
}

/** Creates a chart that has Walrus as its subchart, and returns its path. */
export async function makeParentChart(folder: string): Promise<string> {
  const chart = {
    apiVersion: "v2",
    name: "shop",
    version: "1.0.0",
    dependencies: [{ name: "walrus", version: ">0.0.0-0" }],
  };
  await shell(folder, `mkdir -p shop/charts shop/templates; cp "${CHART}" shop/charts`);
  await Deno.writeTextFile(`${folder}/shop/Chart.yaml`, JSON.stringify(chart));
  return `${folder}/shop`;
}
