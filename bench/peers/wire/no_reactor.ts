/**
 * A node that uses Deno's sockets, but keeps the native disk backend. The product has no such
 * setting, because `WALRUS_DISABLE_IO_URING` turns off both. So the node runs from a patched copy
 * of the working tree.
 *
 * @module
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { type Deployment, type ServerKind, walrus } from "./servers.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const NOT_COPIED = /^(\..*|data|dist|docs|node_modules)$/;
const PATCHED_FILE = "cli/serve/serve.ts";
const CALL = "openSockets({ isDisabled: disableUring })";

/** Returns the text of `serve.ts` with the reactor turned off. */
export function patchedSource(): string {
  const text = Deno.readTextFileSync(`${ROOT}${PATCHED_FILE}`);
  assert(text.includes(CALL), `${PATCHED_FILE} no longer calls ${CALL}: update no_reactor.ts.`);
  return text.replace(CALL, "openSockets({ isDisabled: true })");
}

/** Local Walrus nodes without the reactor. */
export function walrusWithoutReactor(deployment: Deployment): ServerKind {
  return {
    ...walrus(deployment),
    start(options) {
      const source = `${options.folder}/source`;
      for (const { name } of Deno.readDirSync(ROOT)) {
        if (NOT_COPIED.test(name)) continue;
        cpSync(`${ROOT}${name}`, `${source}/${name}`, { recursive: true });
      }
      Deno.writeTextFileSync(`${source}/${PATCHED_FILE}`, patchedSource());
      return walrus({ ...deployment, source }).start(options);
    },
  };
}
