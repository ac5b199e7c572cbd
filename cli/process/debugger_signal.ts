/**
 * Disables the debugger that Deno opens on SIGUSR1. Many logrotate scripts send that signal, and
 * the debugger lets every local user run code in the process. Deno has no flag for this, and a
 * signal listener doesn't prevent it.
 *
 * @module
 */

const SYSTEMS: Readonly<Record<string, { libc: string; sigusr1: number }>> = {
  linux: { libc: "libc.so.6", sigusr1: 10 },
  darwin: { libc: "libSystem.B.dylib", sigusr1: 30 },
};
const SIG_IGN = 1n;
/** Lower bound of the time at which Deno starts to listen for the signal. Its timer is 500 ms. */
const LISTENING_AFTER_MS = 400;
/**
 * Without FFI: the interval at which a process that has received the signal closes the debugger.
 */
const CLOSE_INTERVAL_MS = 100;
/** The signal always opens this address. */
const DEBUGGER_ADDRESS = "ws://127.0.0.1:9229/";

/** Makes the process ignore SIGUSR1. Call it before anything else. */
export async function ignoreDebuggerSignal(): Promise<void> {
  const system = SYSTEMS[Deno.build.os];
  if (system === undefined) return;
  // ⛔ Add a SIGUSR1 listener before setting the signal to SIG_IGN below. Deno installs its OS
  // signal handler only once, with the first listener. If the debugger later added the first
  // listener, that handler would replace SIG_IGN.
  let timer: ReturnType<typeof setInterval> | undefined;
  const listener = () => {
    // The runtime may open the debugger before or after it calls this listener.
    timer ??= setInterval(closeDebugger, CLOSE_INTERVAL_MS);
    Deno.unrefTimer(timer);
    void closeDebugger();
  };
  Deno.addSignalListener("SIGUSR1", listener);
  try {
    const libc = Deno.dlopen(system.libc, {
      signal: { parameters: ["i32", "i64"], result: "i64" },
    });
    libc.symbols.signal(system.sigusr1, SIG_IGN);
    libc.close();
    Deno.removeSignalListener("SIGUSR1", listener);
  } catch {
    // Without FFI, the listener stays, and closes the debugger after each signal.
  }
  // Only a slow start needs the inspector module, which takes longer to load than the runtime.
  if (performance.now() >= LISTENING_AFTER_MS) await closeDebugger();
}

/** Closes the debugger if a signal opened it while Deno loaded the program. */
async function closeDebugger(): Promise<void> {
  const inspector = await import("node:inspector");
  // Let the runtime handle a signal that it has already received.
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (inspector.url()?.startsWith(DEBUGGER_ADDRESS)) inspector.close();
}
