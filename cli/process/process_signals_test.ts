import { deepStrictEqual, match } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";

const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));
const SIGNALS = new URL("./process_signals.ts", import.meta.url).href;

/** Signals a process whose graceful shutdown hangs. Returns its output and exit code. */
async function killed(stopMsMax: number, signals: Deno.Signal[]): Promise<[string, number]> {
  const program = `
    import { ProcessSignals } from ${JSON.stringify(SIGNALS)};
    const signals = new ProcessSignals({ stopMsMax: ${stopMsMax} });
    signals.onKill((reason) => console.log(reason));
    // The first signal is followed by a duplicate. Only the next one comes later.
    let signalCount = 0;
    performance.now = () => signalCount < 2 ? 0 : 1000;
    Deno.addSignalListener("SIGTERM", () => console.log("signal", ++signalCount));
    console.log("ready");
    setInterval(() => {}, 1000);
  `;
  const child = new Deno.Command(Deno.execPath(), {
    args: ["eval", "-q", "--config", CONFIG, program],
    env: { DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  let last = "";
  for await (const line of readLines(child.stdout)) {
    last = new TextDecoder().decode(line);
    const signal = signals.shift();
    if (signal !== undefined) child.kill(signal);
  }
  return [last, (await child.status).code];
}

Deno.test({
  name: "ProcessSignals terminates a hanging shutdown on a second signal or after a timeout",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    deepStrictEqual(await killed(1_000_000, ["SIGTERM", "SIGTERM", "SIGINT"]), [
      "received a second signal (SIGINT)",
      1,
    ]);
    const [reason, code] = await killed(10, ["SIGTERM"]);
    match(reason, /shutdown timed out after 0.01 s/);
    deepStrictEqual(code, 1);
  },
});
