/**
 * Describes JSON formats by their TypeScript types: the bodies of RPCs, and the JSON that is
 * stored.
 *
 * @module
 */

import { callWithTools } from "../../tools/mod.ts";
import type { Declarations } from "./codecs.ts";

/** The possible types of each value, by path. An optional field includes `undefined`. */
export type JsonShapes = Record<string, string[]>;

/**
 * Returns the shapes of this build.
 * @throws {Error} if the type of a JSON RPC can't be determined.
 */
export function jsonShapes(methods: Declarations["methods"]): JsonShapes {
  return callWithTools(new URL("./type_reader.ts", import.meta.url), {
    name: "readShapes",
    args: [methods],
  });
}

/**
 * Lists the changes that break an older peer, or that an older peer breaks. New optional fields and
 * RPCs pass.
 */
export function shapeChanges(frozen: JsonShapes, current: JsonShapes): string[] {
  const changed = Object.entries(frozen).filter(([path, types]) =>
    `${types}` !== `${current[path]}`
  )
    .map(([path, types]) =>
      `${path} was ${types.join(" | ")}, and is ${current[path]?.join(" | ") ?? "missing"}`
    );
  const required = Object.entries(current).filter(([path, types]) =>
    !(path in frozen) && path.replace(/\/[^/]+$/, "") in frozen && !types.includes("undefined")
  ).map(([path]) => `${path} is new, so older nodes omit it: make it optional`);
  return [...changed, ...required];
}
