// The script that launcher.js runs in Deno. It selects the shim.

const { arch, os } = Deno.build;
if (!Deno.env.get("WALRUS_SHIM")) {
  // If this platform has no shim, the node uses the file backend.
  Deno.env.set("WALRUS_SHIM", `${import.meta.dirname}/walrus_shim_${os}_${arch}.so`);
}

await import(import.meta.resolve("./walrus.js"));
