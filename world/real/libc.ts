/**
 * Access to the C library, for functions that the runtime lacks.
 *
 * @module
 */

import process from "node:process";
import { dlopenOnNode, IS_NODE } from "./node_ffi.ts";

/** Loads glibc. Returns `null` if the system has another C library, or if FFI is not permitted. */
export function openLibc<Symbols extends Deno.ForeignLibraryInterface>(
  symbols: Symbols,
): Deno.DynamicLibrary<Symbols> | null {
  if (process.platform !== "linux") return null;
  try {
    return (IS_NODE ? dlopenOnNode : Deno.dlopen)("libc.so.6", symbols);
  } catch {
    return null;
  }
}
