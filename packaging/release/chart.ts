/**
 * Packs the Helm chart. A packed chart is a tar file, so the build doesn't need Helm.
 *
 * @module
 */

import { VERSION } from "../../cli/common/version.ts";
import { writeTar } from "../archive.ts";
import { mustRun } from "../tools.ts";

const TIMEOUT_MS = 60_000;

/** The chart's file name in a release. `publish.sh` tells it from the npm packages by this name. */
export const CHART_FILE: string = `walrus-chart-${VERSION}.tgz`;

/** Writes the chart into `outputDir`. Its links to the alerts and the dashboard become files. */
export async function packChart(
  outputDir: string,
  { staging, epochSeconds }: { staging: string; epochSeconds: number },
): Promise<void> {
  await Deno.mkdir(staging, { recursive: true });
  await mustRun("cp", {
    args: ["-RL", "packaging/chart", `${staging}/walrus`],
    timeoutMs: TIMEOUT_MS,
  });
  await mustRun("chmod", { args: ["-R", "u=rwX,go=rX", staging], timeoutMs: TIMEOUT_MS });
  await writeTar(`${outputDir}/${CHART_FILE}`, { from: staging, names: ["walrus"], epochSeconds });
}
