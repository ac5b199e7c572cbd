/**
 * The process that converts messages with schemas. `schema_sandbox.ts` starts it, and limits its
 * memory.
 *
 * @module
 */

import { createContext, Script } from "node:vm";
import { Converter } from "../../server/schemas/formats/mod.ts";
import { readLines } from "../../world/lines.ts";
import { exposeCollector } from "../process/garbage_collector.ts";
import { forbidOpeningFiles } from "../process/open_file_limit.ts";
import { lowerPriority } from "./worker_priority.ts";

/**
 * If one request runs for this many milliseconds, the process ends itself. The node normally kills
 * it much earlier, so this matters only if the node has died meanwhile.
 */
const ORPHAN_MS = 30_000;
/**
 * The process collects garbage when its heap and buffers have grown by this many bytes. It must do
 * that itself, because the compiled executable can't set a heap limit for it.
 */
const GROWTH_BYTES_MAX = 16 * 1024 * 1024;

/** ⛔ Gives up all permissions for good. Call it before the first schema is read. */
export function revokePermissions(): void {
  for (const name of ["env", "ffi", "import", "net", "read", "run", "sys", "write"] as const) {
    if (Deno.permissions.revokeSync({ name }).state === "granted") {
      throw new Error(`Can't revoke the permission ${name}.`);
    }
  }
}

/**
 * Prints an empty line when it is ready. Then it answers each line of its input, until that ends.
 */
export async function serveConversions(): Promise<void> {
  lowerPriority();
  // If the host runs out of memory, Linux then kills this process instead of the node.
  await Deno.writeTextFile("/proc/self/oom_score_adj", "1000").catch(() => {});
  const collectGarbage = exposeCollector();
  // The kernel enforces this limit, also if the runtime misses a permission check.
  forbidOpeningFiles();
  revokePermissions();
  const converter = new Converter(() => performance.now());
  const output = Deno.stdout.writable.getWriter();
  const context = createContext();
  const script = new Script("convert()");
  const encoder = new TextEncoder();
  await output.write(encoder.encode("\n"));
  let liveBytes = usedBytes();
  for await (const line of readLines(Deno.stdin.readable)) {
    context.convert = () => converter.convert(JSON.parse(new TextDecoder().decode(line)));
    await output.write(
      encoder.encode(`${JSON.stringify(script.runInContext(context, { timeout: ORPHAN_MS }))}\n`),
    );
    if (usedBytes() > liveBytes + GROWTH_BYTES_MAX) {
      collectGarbage();
      liveBytes = usedBytes();
    }
  }
}

function usedBytes(): number {
  const { external, heapUsed } = Deno.memoryUsage();
  return heapUsed + external;
}
