/**
 * `walrus check-bucket`: tests an object store with the same worker and settings that a node uses.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { printableJson, printableText, type StoreFinding } from "../../world/mod.ts";
import { UNFINISHED } from "../../world/real/directory_store.ts";
import { RealClock } from "../../world/real/mod.ts";
import { checkBucket } from "./bucket_checks.ts";
import { openBucket } from "../workers/bucket_thread.ts";
import { EXIT, type Output } from "../common/mod.ts";
import type { WorkerSource } from "../workers/mod.ts";
import { counted } from "../../world/units.ts";
import { interruptibleBySignals } from "../shell/signals.ts";

/**
 * Runs the checks and prints each finding immediately. Returns the exit code: 1 if a check failed.
 */
export async function runCheckBucket(
  { json, url }: { url: string; json: boolean },
  { output, worker }: { output: Output; worker?: WorkerSource | undefined },
): Promise<number> {
  const store = openBucket(url, worker);
  const prefix = `check-bucket-${crypto.randomUUID().slice(0, 8)}`;
  const stagingDirectory = newStagingDirectory(url);
  const findings: StoreFinding[] = [];
  await interruptibleBySignals(async (signal) => {
    signal.onabort = () =>
      output.error(`Deleting ${url}/${prefix}/. Send a second signal to exit immediately.\n`);
    for await (const finding of checkBucket(store, { clock: new RealClock(), prefix, signal })) {
      findings.push(finding);
      if (!json) output.out(lineOf(finding));
    }
  }).finally(async () => {
    store.close();
    if (stagingDirectory !== null) await Deno.remove(stagingDirectory).catch(() => {});
  });
  const countOf = (expected: string) => findings.filter(({ status }) => status === expected).length;
  const usable = countOf("fail") === 0;
  const summary = usable
    ? `Walrus can use ${url}: ${counted(countOf("warn"), "warning")}.`
    : `Walrus can't use ${url}: ${counted(countOf("fail"), "check")} failed.`;
  output.out(`${json ? printableJson({ url, usable, findings }, { indent: 2 }) : summary}\n`);
  return usable ? EXIT.ok : EXIT.failure;
}

/**
 * Returns the path of the directory for unfinished uploads that `check-bucket` will create in a
 * `file://` bucket. Returns `null` if it exists already, or for other buckets. The command must
 * remove it afterwards: if root has created it, a node can't write to it.
 */
function newStagingDirectory(url: string): string | null {
  const path = `${url.slice("file://".length)}/${UNFINISHED}`;
  return url.startsWith("file://") && !existsSync(path) ? path : null;
}

/** Formats a finding. Escapes the text, because it may come from the object store. */
function lineOf({ advice, status, text }: StoreFinding): string {
  const line = `${status.toUpperCase().padEnd(4)} ${printableText(text)}\n`;
  return advice === undefined ? line : `${line}     ${printableText(advice)}.\n`;
}
