/**
 * Unblocks the signals that the executable's launcher blocks (packaging/launcher/launcher.c).
 *
 * @module
 */

/** glibc's `sigset_t`, and `SIG_UNBLOCK` on Linux. */
const SIGNAL_SET_BYTES = 128;
const SIG_UNBLOCK = 1;

/** Unblocks all signals, so that pending ones are delivered. Must be called on the main thread. */
export function releaseHeldSignals(): void {
  const libc = Deno.dlopen("libc.so.6", {
    pthread_sigmask: { parameters: ["i32", "buffer", "pointer"], result: "i32" },
  });
  const all = new Uint8Array(SIGNAL_SET_BYTES).fill(0xff);
  libc.symbols.pthread_sigmask(SIG_UNBLOCK, all, null);
  libc.close();
}
