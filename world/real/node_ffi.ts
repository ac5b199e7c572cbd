/**
 * Calls C functions on Node, where the embedded log needs `flock`, `fallocate` and `posix_fadvise`.
 * It uses `koffi`, an optional dependency of the npm package. Deno has its own FFI, and never loads
 * it.
 *
 * @module
 */

import { createRequire } from "node:module";
import { promisify } from "node:util";
import { ownUrl } from "../own_url.ts";

/** Whether the runtime lacks Deno's APIs. Only the client and the embedded log run there. */
export const IS_NODE: boolean = !("Deno" in globalThis);

/** The part of koffi's API that Walrus uses. */
export interface NodeFfi {
  /** `null` selects the libraries that the process has already loaded. */
  load(path: string | null): {
    func(name: string, result: string, parameters: string[]):
      & ((...args: number[]) => number)
      & { async: (...args: unknown[]) => void };
  };
  errno(): number;
}

/** Loads koffi. @throws if it is not installed, or has no build for this platform. */
export function loadNodeFfi(): NodeFfi {
  try {
    return createRequire(ownUrl())("koffi");
  } catch (cause) {
    throw new Error(
      "On Node, the log requires the optional dependency koffi. Run: npm install --include=optional",
      { cause },
    );
  }
}

/** Like `Deno.dlopen`, for functions whose parameters and result are signed integers. */
export function dlopenOnNode<Symbols extends Deno.ForeignLibraryInterface>(
  path: string,
  symbols: Symbols,
): Deno.DynamicLibrary<Symbols> {
  const library = loadNodeFfi().load(path);
  const typeOf = (type: Deno.NativeResultType) => `${type}`.replace(/^i/, "int");
  const entries = Object.entries(symbols).map(([name, symbol]) => {
    const { nonblocking, parameters, result } = symbol as Deno.ForeignFunction;
    const call = library.func(name, typeOf(result), parameters.map(typeOf));
    return [name, nonblocking ? promisify(call.async) : call];
  });
  // The garbage collector unloads the library.
  return { symbols: Object.fromEntries(entries), close() {} };
}
