/**
 * `deno task cluster`: runs a three-node cluster in one terminal.
 *
 * @module
 */

import { describeError, EXIT, type Output, processOutput, type Style } from "../cli/common/mod.ts";
import { ignoreDebuggerSignal } from "../cli/process/debugger_signal.ts";
import { LocalCluster, type LocalNode, mustBeFree } from "./local/mod.ts";

const RAFT_PORTS = [6001, 6002, 6003];
const CLIENT_PORTS = [9091, 9092, 9093];
const FOLDER = "./data";
const USAGE = `Usage: deno task cluster

Starts three nodes on client ports ${CLIENT_PORTS.join(", ")}, with their data in ${FOLDER}.
It has no options. For nodes with other settings: deno task serve --help
`;
/** Time for nodes to react to the terminal's Ctrl-C before this process signals them. */
const TERMINAL_MS = 1000;
const NODE_STYLES: readonly Style[] = ["cyan", "magenta", "yellow"];

async function main([word]: readonly string[], output: Output): Promise<number> {
  if (word === undefined) return await runCluster(output);
  const isHelp = ["--help", "-h", "help"].includes(word);
  (isHelp ? output.out : output.error)(USAGE);
  return isHelp ? EXIT.ok : EXIT.usage;
}

/** Runs until Ctrl-C, or until all nodes have exited. Returns the exit code. */
async function runCluster(output: Output): Promise<number> {
  /** Ids of the nodes that are shutting down. A second signal would terminate them immediately. */
  const stopping = new Set<number>();
  const cluster = new LocalCluster({
    folder: FOLDER,
    raftPorts: RAFT_PORTS,
    clientPorts: CLIENT_PORTS,
    onLine: (nodeId, line) => {
      if (/ stopping\b/.test(line)) stopping.add(nodeId);
      const style = NODE_STYLES[(nodeId - 1) % NODE_STYLES.length]!;
      output.out(`${output.paint(style, `node ${nodeId} │`)} ${line}\n`);
    },
  });
  let isStopping = false;
  // SIGHUP means that the terminal was closed. Nodes don't exit on SIGHUP, so stop them explicitly.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, () => {
      if (isStopping) return;
      isStopping = true;
      output.out(`${output.paint("bold", "Stopping three nodes …")}\n`);
      // The terminal sends Ctrl-C to the nodes, too.
      setTimeout(() => {
        for (const node of cluster.nodes) {
          if (!stopping.has(node.options.nodeId)) node.signal("SIGTERM");
        }
      }, signal === "SIGINT" ? TERMINAL_MS : 0);
    });
  }
  try {
    mustBeFree([...RAFT_PORTS, ...CLIENT_PORTS]);
    await cluster.start();
  } catch (error) {
    if (!isStopping) output.error(`walrus: ${describeError(error, { withStack: false })}\n`);
    await cluster.stop();
    return isStopping ? EXIT.ok : EXIT.failure;
  }
  output.out(whatNext(output));
  const ends = cluster.nodes.map((node) => watch(node, () => isStopping, output));
  return (await Promise.all(ends)).every((isClean) => isClean) ? EXIT.ok : EXIT.failure;
}

/**
 * Returns whether the node exited cleanly. Being killed counts as clean, because the cluster
 * tolerates it.
 */
async function watch(node: LocalNode, isStopping: () => boolean, output: Output): Promise<boolean> {
  const exit = await node.exit;
  if (isStopping()) return exit.code === 0;
  const how = exit.signal === null ? `exit code ${exit.code}` : exit.signal;
  const id = node.options.nodeId;
  output.out(`${output.paint("bold", `Node ${id} exited (${how}); the other nodes continue.`)}\n`);
  return exit.signal !== null;
}

function whatNext(output: Output): string {
  const addresses = CLIENT_PORTS.map((port) => `127.0.0.1:${port}`).join(",");
  return [
    "",
    output.paint("bold", "Three nodes are ready.") + " In another terminal:",
    `  deno task cli --addr ${addresses}`,
    `  deno task cli --addr 127.0.0.1:9091 register logs`,
    `  deno task cli --addr 127.0.0.1:9092 put logs "hello"`,
    `  deno task cli --addr 127.0.0.1:9093 get logs`,
    `Or open http://127.0.0.1:${CLIENT_PORTS[0]} in a browser.`,
    `The data is in ${FOLDER}. Ctrl-C stops all three nodes.`,
    "",
    "",
  ].join("\n");
}

if (import.meta.main) {
  await ignoreDebuggerSignal();
  Deno.exit(await main(Deno.args, processOutput()));
}
