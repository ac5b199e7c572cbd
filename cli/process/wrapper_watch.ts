/**
 * Stops this process when the wrapper that started it has ended: npx, or the npm package's
 * launcher.
 *
 * After `npx deno task serve &`, the processes are npx → `sh -c` → `deno task` → the node, and
 * `kill $!` signals only npx. The shell forwards no signal, and nothing can forward SIGKILL, so the
 * node would keep its ports. It therefore looks for npx among its ancestors once, and then polls
 * whether npx still has its child.
 *
 * No other ancestor is watched, so a node outlives the shell of `nohup npx … &`. The search ends at
 * the edge of the process group, so a node that `setsid` has detached also outlives npx.
 *
 * @module
 */

const POLL_MS = 200;
/** A wrapper that ends this soon after a SIGHUP has ended because of it. */
const HANGUP_MS = 2000;
/** Set by packaging/npm/files/launcher.js. */
const LAUNCHER_VARIABLE = "WALRUS_LAUNCHER_PID";

interface ProcessInfo {
  pid: number;
  parent: number;
  group: number;
  name: string;
}

const watch: Readonly<AbortController> = new AbortController();

/** Sends SIGTERM to this process when its wrapper has ended. Does nothing without a wrapper. */
export async function watchWrapper(): Promise<void> {
  // On Windows, Node's job object terminates this process instead.
  if (Deno.build.os === "windows") return;
  const launcher = Number(Deno.env.get(LAUNCHER_VARIABLE) ?? 0);
  Deno.env.delete(LAUNCHER_VARIABLE);
  // The launcher gives a node its own process group, so the search starts at the launcher.
  const child = isUnderNpx() ? await findChildOfNpx(launcher || Deno.pid).catch(() => null) : null;
  if (launcher === 0 && child === null) return;
  let hangupMs = -Infinity;
  let endedPolls = 0;
  watch.signal.addEventListener("hangup", () => hangupMs = performance.now());
  const timer = setInterval(async () => {
    const hasEnded = (launcher !== 0 && Deno.ppid !== launcher) ||
      (child !== null && await hasLostParent(child));
    if (!hasEnded || watch.signal.aborted) return;
    // A SIGHUP may still be on its way, so the next poll decides.
    if (++endedPolls < 2) return;
    watch.abort();
    if (performance.now() - hangupMs > HANGUP_MS) Deno.kill(Deno.pid, "SIGTERM");
  }, POLL_MS);
  watch.signal.addEventListener("abort", () => clearInterval(timer));
  Deno.unrefTimer(timer);
}

/** Call this when a shutdown starts. A second signal would force an exit. */
export function unwatchWrapper(): void {
  watch.abort();
}

/**
 * Call this for SIGHUP. A closed terminal sends it to npx too, which ends even under `nohup`. The
 * node then keeps running, as it does without npx.
 */
export function onHangup(): void {
  watch.signal.dispatchEvent(new Event("hangup"));
}

/** Other commands of npx, such as a process manager, may start a node that must outlive them. */
function isUnderNpx(): boolean {
  return Deno.env.get("npm_lifecycle_event") === "npx" &&
    /^["']?(deno|walrus)\b/.test(Deno.env.get("npm_lifecycle_script") ?? "");
}

/** Returns the process or ancestor whose parent is npx, if all of them share a process group. */
async function findChildOfNpx(pid: number): Promise<ProcessInfo | null> {
  let child = await describe(pid);
  while (child !== null && child.parent !== 0) {
    const parent = await describe(child.parent);
    if (parent?.group !== child.group) return null;
    if (parent.name.startsWith("npm exec")) return child;
    child = parent;
  }
  return null;
}

/** An error, such as a lack of file descriptors, must not stop the node. */
function hasLostParent({ parent, pid }: ProcessInfo): Promise<boolean> {
  return describe(pid).then((current) => current?.parent !== parent, () => false);
}

/** Returns `null` if the process doesn't exist. */
async function describe(pid: number): Promise<ProcessInfo | null> {
  let match: RegExpExecArray | null;
  if (Deno.build.os === "linux") {
    const stat = await Deno.readTextFile(`/proc/${pid}/stat`).catch((error) => {
      if (error instanceof Deno.errors.NotFound) return "";
      throw error;
    });
    match = /\((?<name>.*)\) . (?<parent>\d+) (?<group>\d+)/s.exec(stat);
  } else {
    const args = ["-o", "ppid=", "-o", "pgid=", "-o", "comm=", "-p", `${pid}`];
    const { stdout } = await new Deno.Command("/bin/ps", { args }).output();
    match = /(?<parent>\d+) +(?<group>\d+) +(?<name>.*)/.exec(new TextDecoder().decode(stdout));
  }
  if (match === null) return null;
  const { group, name, parent } = match.groups!;
  return { pid, parent: Number(parent), group: Number(group), name: name! };
}
