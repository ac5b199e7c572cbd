/**
 * Loads a shared library without a file on disk.
 *
 * `deno compile` stores the shim inside the executable, where the dynamic loader can't see it. The
 * runtime's remedy is a copy in `TMPDIR`, which fails if that directory is read-only or mounted
 * with `noexec`. An anonymous file (`memfd_create(2)`) belongs to no such mount.
 *
 * @module
 */

/** `MFD_CLOEXEC`: child processes don't inherit the file. */
const CLOSE_ON_EXEC = 1;
/**
 * `MFD_NOEXEC_SEAL`: the file can be mapped, but not run as a program. The setting
 * `vm.memfd_noexec` may require this flag. Kernels before 6.3 reject it.
 */
const NOEXEC_SEAL = 8;

const LIBC_SYMBOLS = {
  memfd_create: { parameters: ["buffer", "u32"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
} as const;

/**
 * Copies the shared library at `path` to memory. Call it once, because the copy stays until the
 * process ends.
 *
 * @returns A path that `Deno.dlopen` accepts in every thread of this process. Returns `null` if the
 * copy can't be made or loaded, for example under seccomp or SELinux, or without `/proc`.
 */
export function copyLibraryToMemory(path: string): string | null {
  let libc: Deno.DynamicLibrary<typeof LIBC_SYMBOLS> | undefined;
  let fd = -1;
  try {
    libc = Deno.dlopen("libc.so.6", LIBC_SYMBOLS);
    const name = new TextEncoder().encode("walrus_shim\0");
    fd = libc.symbols.memfd_create(name, CLOSE_ON_EXEC | NOEXEC_SEAL);
    if (fd < 0) fd = libc.symbols.memfd_create(name, CLOSE_ON_EXEC);
    if (fd < 0) return null;
    const copy = `/proc/self/fd/${fd}`;
    Deno.writeFileSync(copy, Deno.readFileSync(path));
    Deno.dlopen(copy, {}).close();
    return copy;
  } catch {
    if (fd >= 0) libc?.symbols.close(fd);
    return null;
  } finally {
    libc?.close();
  }
}
