/**
 * What the last release declares only for the release before it. It never sends these to this build.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { FrozenFormats } from "./mod.ts";

/** The release that the lists apply to. */
const VERSION = "0.3.0";

/** The RPCs that it calls only on older nodes, and those of its comparison of links, which older nodes lack too. */
const METHODS: readonly string[] = [
  "mirror.verify",
  "echoRate.measure",
  "echoRate.reflect",
  "health.stalled",
  "referenceLink.hasFastLink",
];

/** The JSON type that only older nodes send, by path. */
const TYPES: Readonly<Record<string, string>> = {
  "mirror.copies response/0/isCompared": "null",
  "status.report response/damage": "undefined",
  "status.report response/hasRecentReadError": "undefined",
  "status.report response/impaired": "undefined",
  "status.report response/isStopping": "undefined",
  "status.report response/laggingNodes": "undefined",
  "status.report response/mirrors": "undefined",
};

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
  return { ...frozen, methods, shapes };
}
