/**
 * What the last release declares only for the release before it. It never sends these to this
 * build.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { FrozenFormats } from "./mod.ts";

/** The release that the lists apply to. */
const VERSION = "0.5.0";

/** The RPCs that it calls only on older nodes. */
const METHODS: readonly string[] = [];

/** The fields of a stall that older nodes omit, and the paths of stalls. */
const STALL_FIELDS = ["firstMs", "ownerSum", "groupSum", "batchMs", "heldMs", "restarts"];
const STALLS = [
  "consumerHistory.stalls response/0/1/0",
  "consumerHistory.events response/stalls/0",
];

/** The JSON type that only older nodes send, by path. */
const TYPES: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    STALLS.flatMap((path) => STALL_FIELDS.map((field) => [`${path}/${field}`, "undefined"])),
  ),
};

/**
 * Whether a codec or a table of any release served only an RPC that is gone. Nothing stores those.
 */
export function isExpiredCodec(name: string): boolean {
  return /^RPC health\.probe |health_calls\.ts PROBE_FIELDS/.test(name);
}

/** Returns the formats of a release without the listed RPCs and types. */
export function withoutExpired(version: string, frozen: FrozenFormats): FrozenFormats {
  if (version !== VERSION) return frozen;
  const methods = { ...frozen.methods };
  const shapes = { ...frozen.shapes };
  for (const name of METHODS) {
    assert.ok(name in methods, `${version} has no RPC ${name}`);
    delete methods[name];
    for (const path of Object.keys(shapes)) if (path.startsWith(`${name} `)) delete shapes[path];
  }
  for (const [path, type] of Object.entries(TYPES)) {
    assert.ok(shapes[path]?.includes(type), `${version} has no ${type} at ${path}`);
    shapes[path] = shapes[path]!.filter((each) => each !== type);
  }
  const tables = Object.entries(frozen.tables).filter(([name]) => !isExpiredCodec(name));
  return { ...frozen, methods, shapes, tables: Object.fromEntries(tables) };
}
