// The script that launcher.js runs in Deno. It selects the shim, and stops the program if the launcher is killed.

const POLL_MS = 200;

const { arch, os } = Deno.build;
if (!Deno.env.get("WALRUS_SHIM")) {
  // If this platform has no shim, the node uses the file backend.
  Deno.env.set("WALRUS_SHIM", `${import.meta.dirname}/walrus_shim_${os}_${arch}.so`);
}

// On Windows, Node's job object terminates this process instead.
if (os !== "windows") {
  const launcher = Number(Deno.env.get("WALRUS_LAUNCHER_PID"));
  const timer = setInterval(() => {
    if (Deno.ppid === launcher) return;
    clearInterval(timer);
    Deno.kill(Deno.pid, "SIGTERM");
  }, POLL_MS);
  Deno.unrefTimer(timer);
}

await import(import.meta.resolve("./walrus.js"));
