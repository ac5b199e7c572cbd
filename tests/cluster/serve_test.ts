import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { readPem } from "../../cli/common/mod.ts";
import { findFreePorts, LocalNode, type NodeExit } from "../../tools/local/mod.ts";
import { type ClientOptions, WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { makeCertificates } from "./certificates.ts";
import { READY_TIMEOUT_MS, requestOnce, STOP_TIMEOUT_MS, until, withCluster } from "./mod.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";

/** Longer than a graceful shutdown may take. */
const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));

interface Ended {
  code: number;
  /** The lines on stderr. */
  complaints: string[];
}

/** Runs `walrus serve` with arguments that must make it exit. */
async function serve(args: string[], environment: Record<string, string> = {}): Promise<Ended> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", "--config", CONFIG, MAIN, "serve", ...args],
    env: { WALRUS_LOG_LEVEL: "error", ...environment },
    stdin: "null",
  }).output();
  assert.equal(new TextDecoder().decode(stdout), "", "nothing on stdout");
  const lines = new TextDecoder().decode(stderr).split("\n").filter((line) => line !== "");
  return { code, complaints: lines };
}

/** Waits until a node has exited, and fails on a timeout. */
async function exitOf(node: LocalNode): Promise<NodeExit> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error("The node does not stop.")), STOP_TIMEOUT_MS);
  });
  try {
    return await Promise.race([node.exit, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Checks the exit code, and that stderr has one line that matches `text`. */
function assertErrorExit(ended: Ended, code: number, text: RegExp): void {
  assert.equal(ended.complaints.length, 1, ended.complaints.join("\n"));
  assert.match(ended.complaints[0]!, text);
  assert.equal(ended.code, code, ended.complaints[0]);
}

Deno.test("walrus serve with invalid flags prints one line and exits with code 2", async () => {
  await inFolder(async (folder) => {
    const dataDir = ["--data-dir", `${folder}/data`];
    const wrong: [string[], RegExp][] = [
      [["--node-id", "zero"], /--node-id.*zero/],
      [["--node-id", "1", "--bogus"], /--bogus/],
      [["--node-id", "1", "--raft-port", "70000"], /--raft-port.*70000/],
      [["--node-id", "1", "--fsync", "often"], /"often" for --fsync/],
      [["--node-id", "1", "--join", "nowhere"], /--join.*nowhere/],
    ];
    for (const [args, text] of wrong) assertErrorExit(await serve([...args, ...dataDir]), 2, text);
    const environment = { WALRUS_MAX_SEGMENT_ENTRIES: "few" };
    const ended = await serve(["--node-id", "1", ...dataDir], environment);
    assertErrorExit(ended, 2, /"few" for WALRUS_MAX_SEGMENT_ENTRIES/);
    await assert.rejects(Deno.stat(`${folder}/data`), "nothing was created");
  });
});

Deno.test("walrus serve prints a startup failure in one line and exits with code 1", async () => {
  await inFolder(async (folder) => {
    const ports = ["--raft-port", "0", "--client-port", "0"];
    const start = (dataDir: string, more: string[] = ports) =>
      serve(["--node-id", "1", "--data-dir", dataDir, ...more]);

    await Deno.writeTextFile(`${folder}/file`, "");
    assertErrorExit(await start(`${folder}/file`), 1, /data directory/);

    await Deno.mkdir(`${folder}/foreign`);
    await Deno.writeTextFile(`${folder}/foreign/letters.txt`, "dear diary");
    assertErrorExit(await start(`${folder}/foreign`), 1, /letters\.txt/);
    assert.equal([...Deno.readDirSync(`${folder}/foreign`)].length, 1, "nothing was added");

    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const taken = `${listener.addr.port}`;
    const free = `${findFreePorts(1)[0]}`;
    for (const [raft, client] of [[taken, free], [free, taken]] as const) {
      const more = ["--raft-port", raft, "--client-port", client];
      const ended = await start(`${folder}/data`, more);
      const flag = raft === taken ? "--raft-port" : "--client-port";
      assertErrorExit(ended, 1, new RegExp(`${taken}: the port is in use.* ${flag} `));
    }
    listener.close();
  });
});

Deno.test("A data directory can be used by one process at a time, and only by its own node", async () => {
  await withCluster({}, async (running) => {
    const { dataDir } = running.nodes[0]!.options;
    const ports = ["--raft-port", "0", "--client-port", "0"];
    const second = await serve(["--node-id", "1", "--data-dir", dataDir, ...ports]);
    assertErrorExit(second, 1, /in use by another process.* --data-dir/);
    assert.equal(await requestOnce(running.clientPorts[0]!, "REGISTER logs"), "OK");

    assert.equal((await running.nodes[0]!.stop({ timeoutMs: STOP_TIMEOUT_MS })).code, 0);
    const other = await serve(["--node-id", "7", "--data-dir", dataDir, ...ports]);
    assertErrorExit(other, 1, /node 1/);
  });
});

Deno.test("SIGTERM and SIGINT shut a node down gracefully, with code 0 and a clean log store", async () => {
  await withCluster({}, async (running) => {
    assert.equal(await requestOnce(running.clientPorts[0]!, "REGISTER logs"), "OK");
    for (const [index, signal] of (["SIGTERM", "SIGINT"] as const).entries()) {
      const node = running.nodes[index]!;
      node.signal(signal);
      assert.deepEqual(await exitOf(node), { code: 0, signal: null });
      const before = running.logOf(index + 1).length;
      await running.restart();
      const opened = running.logOf(index + 1).slice(before)
        .find((line) => line.includes("opened the log store"));
      assert.match(opened ?? "", /clean=true/);
    }
    for (const port of running.clientPorts) {
      assert.equal(await requestOnce(port, "PUT logs still here"), "OK");
      assert.equal(await requestOnce(port, "GET logs"), "OK still here");
    }
  });
});

Deno.test("SIGTERM stops a node that is waiting to join, and no default makes it bootstrap", async () => {
  await inFolder(async (folder) => {
    const [raftPort, clientPort, joinPort] = findFreePorts(3) as [number, number, number];
    const lines: string[] = [];
    const onLine = (line: string) => {
      lines.push(line);
    };
    const ports = { raftPort, clientPort, joinPort };
    const node = new LocalNode({ nodeId: 1, dataDir: `${folder}/data`, ...ports, onLine });
    node.start();
    try {
      await until("it waits", () => lines.some((line) => line.includes("waiting to join")));
    } finally {
      const exit = await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      assert.deepEqual(exit, { code: 0, signal: null }, lines.join("\n"));
    }
    assert.match(lines.at(-1)!, /stopped/);
    const withoutFlags = await serve(["--data-dir", `${folder}/data`]);
    assertErrorExit(withoutFlags, 2, /no cluster yet.* --node-id 1 --join/);
  });
});

/** Starts a node with TLS, a password and log files in `folder`. */
function startGuardedNode(folder: string) {
  const [raftPort, clientPort] = findFreePorts(2) as [number, number];
  const child = new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-q",
      "-A",
      "--config",
      CONFIG,
      MAIN,
      "serve",
      "--node-id",
      "1",
      "--raft-port",
      `${raftPort}`,
      "--client-port",
      `${clientPort}`,
      "--data-dir",
      `${folder}/data`,
      "--log-file",
      `${folder}/log`,
      "--audit-log",
      `${folder}/audit`,
    ],
    env: environmentOf(folder),
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  return { child, raftPort, address: `127.0.0.1:${clientPort}` };
}

function environmentOf(folder: string): Record<string, string> {
  return {
    WALRUS_LOG_LEVEL: "info",
    WALRUS_TLS_CERT: `${folder}/node.crt`,
    WALRUS_TLS_KEY: `${folder}/node.key`,
    WALRUS_TLS_CA: `${folder}/ca.crt`,
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
  };
}

Deno.test("A node writes a startup failure to its log file", async () => {
  await inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/password`, "first"); // the certificate is missing
    const { child } = startGuardedNode(folder);
    assert.equal((await child.status).code, 1);
    const log = await Deno.readTextFile(`${folder}/log`);
    assert.match(log, /ERROR fatal error; the node is exiting reason=".*--tls-cert/);
  });
});

testThatNeeds("openssl")(
  "Changed certificates and passwords are reloaded, and SIGHUP reopens the log files",
  async () => {
    await inFolder(async (folder) => {
      const later = `${folder}/later`;
      await Deno.mkdir(later);
      for (const [place, password] of [[folder, "first"], [later, "second"]] as const) {
        await makeCertificates(place);
        await Deno.writeTextFile(`${place}/password`, password);
      }
      const accessOf = (place: string, password: string): ClientOptions => ({
        password,
        tls: { authority: readPem("--tls-ca", `${place}/ca.crt`) },
      });
      const [before, after] = [accessOf(folder, "first"), accessOf(later, "second")];
      const { child, raftPort, address } = startGuardedNode(folder);
      const isAccepted = async (access: ClientOptions) => {
        await using client = await WalrusClient.connect(address, { ...LONG_TIMEOUT, ...access });
        await client.metrics();
        return true;
      };
      const hangUp = async (expected: RegExp) => {
        await Deno.rename(`${folder}/log`, `${folder}/log.1`);
        child.kill("SIGHUP");
        const said = async () => expected.test(await Deno.readTextFile(`${folder}/log`));
        await until(`the new log file says ${expected}`, said);
      };
      try {
        await until("it serves", () => isAccepted(before));
        await using open = await WalrusClient.connect(address, { ...LONG_TIMEOUT, ...before });
        await open.register("logs");
        for (const name of ["ca.crt", "node.crt", "node.key", "password"]) {
          await Deno.copyFile(`${later}/${name}`, `${folder}/${name}`);
        }
        await until("it reloads without a signal", () => isAccepted(after));
        await Deno.rename(`${folder}/audit`, `${folder}/audit.1`);
        await hangUp(/INFO .*reloaded.*files="log file, audit log, certificates, passwords"/);
        await open.register("recorded");
        assert.match(await Deno.readTextFile(`${folder}/audit`), /recorded/);
        await open.put("logs", "over a connection that was open");
        assert.ok(await isAccepted(after));
        await assert.rejects(
          isAccepted({ ...after, password: "first" }),
          /invalid username or password/,
        );
        await assert.rejects(isAccepted(before), /certificate/);

        // The new credentials also apply to inter-node connections, in both directions.
        const [ownRaftPort, clientPort] = findFreePorts(2) as [number, number];
        const second = new LocalNode({
          nodeId: 2,
          dataDir: `${folder}/data-2`,
          raftPort: ownRaftPort,
          clientPort,
          joinPort: raftPort,
          environment: environmentOf(folder),
          access: after as Required<Pick<ClientOptions, "password" | "tls">>,
        });
        second.start();
        try {
          await second.ready({ timeoutMs: READY_TIMEOUT_MS });
        } finally {
          await second.kill();
        }

        await Deno.copyFile(`${later}/ca.key`, `${folder}/node.key`);
        await Deno.writeTextFile(`${folder}/password`, "");
        await hangUp(
          /ERROR failed to reload the certificates.*\n.*ERROR failed to reload the passwords.*empty/,
        );
        assert.ok(await isAccepted(after), "the old ones stay in use");
        await using client = await WalrusClient.connect(address, { ...LONG_TIMEOUT, ...after });
        const { problems } = await client.http<{ problems: { text: string }[] }>("GET /v1/cluster");
        assert.match(
          problems.map(({ text }) => text).join("\n"),
          /job file-reload [^]*\(and 1 more\)/,
        );
      } finally {
        child.kill("SIGKILL");
        await child.status;
      }
    });
  },
);
