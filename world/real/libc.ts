/**
 * Access to the C library, for functions that the runtime lacks.
 *
 * @module
 */

/** Loads glibc. Returns `null` if the system has another C library, or if FFI is not permitted. */
export function openLibc<Symbols extends Deno.ForeignLibraryInterface>(
  symbols: Symbols,
): Deno.DynamicLibrary<Symbols> | null {
  if (Deno.build.os !== "linux") return null;
  try {
    return Deno.dlopen("libc.so.6", symbols);
  } catch {
    return null;
  }
}
