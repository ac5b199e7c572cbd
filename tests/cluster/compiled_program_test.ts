/**
 * Runs the program that `deno compile` embeds, on the imitated runtime of `compiled_runtime.ts`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { V8_FLAGS } from "../../cli/process/v8_flags.ts";
import { buildShim } from "../../ffi/mod.ts";
import { exclusively, SHIM_BESIDE } from "../../packaging/executable.ts";
import { bundleProgram } from "../../packaging/program_bundle.ts";
import { mustPassSmokeCheck } from "../../packaging/smoke_check.ts";
import { DIST, run } from "../../packaging/tools.ts";
import { readLines } from "../../world/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { inFolder, skippable, WHY_NOT_LINUX, whyNotInstalled } from "../helpers/world/mod.ts";
import { mustRun } from "./mod.ts";
import { makeChains } from "./server_chains.ts";
import { whyNoMount } from "./small_disk.ts";

const TIMEOUT_MS = 60_000;
const MISSING_DIRECTORY = "/proc/no-such-directory";
const RUNTIME = fileURLToPath(new URL("compiled_runtime.ts", import.meta.url));

const shim = await buildShim();
const whyNot = WHY_NOT_LINUX ?? (shim.ok ? whyNotInstalled("openssl") : shim.reason);
const whyNoStrace = await mustRun("strace", "-o", "/dev/null", "true")
  .then(() => null, () => "strace can't be used here");
// Not in /tmp, which may be mounted with `noexec`.
const folder = `${DIST}/compiled-program-${Deno.pid}`;
const executable = `${folder}/walrus`;

Deno.test.beforeAll(async () => {
  await Deno.mkdir(folder, { recursive: true });
  if (whyNot !== null || !shim.ok) return;
  const build = { form: "deno compile", commit: "test" } as const;
  const program = await exclusively(() => bundleProgram(build, { shimBeside: SHIM_BESIDE }));
  for (const { name, text } of program) await Deno.writeTextFile(`${folder}/${name}`, text);
  await Deno.copyFile(shim.path, `${folder}/${SHIM_BESIDE}`);
  const script = `#!/bin/sh
unset NODE_OPTIONS
export COMPILED_FOLDER='${folder}' COMPILED_EXECUTABLE='${executable}' DENO_DIR='${folder}/cache'
exec '${Deno.execPath()}' run -qA --no-config --no-lock ${V8_FLAGS} --preload '${RUNTIME}' \\
  '${folder}/${program[0]!.name}' "$@"
`;
  await Deno.writeTextFile(executable, script, { mode: 0o755 });
});

Deno.test.afterAll(() => Deno.remove(folder, { recursive: true }));

function test(name: string, fn: () => Promise<void>, whyElse: string | null = null): void {
  Deno.test({ ...skippable(name, whyNot ?? whyElse), fn });
}

test("The compiled program passes the check of a build", () => mustPassSmokeCheck(executable));

test("In the compiled program, a default CA can't vouch for a node of a private CA", () =>
  inFolder(async (certificates) => {
    const { foreign, foreignPath, trustedPath } = await makeChains(certificates);
    let hasReceived = false;
    const server = createServer({ cert: foreign.cert, key: foreign.key }, (socket) => {
      socket.on("error", () => {}).once("data", () => {
        hasReceived = true;
        socket.destroy();
      });
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    try {
      const { stderr } = await run(executable, {
        args: ["cli", `--addr=localhost:${port}`, `--tls-ca=${trustedPath}`, "topics"],
        env: { DENO_CERT: foreignPath },
        timeoutMs: TIMEOUT_MS,
      });
      assert.match(stderr, /trusted CA/);
      assert.ok(!hasReceived);
    } finally {
      await once(server.close(), "close");
    }
  }));

test(
  "The compiled program loads the shim if TMPDIR is read-only and noexec",
  () =>
    inFolder(async (hardened) => {
      const backendWith = async (TMPDIR: string) => {
        const options = { args: ["version"], env: { TMPDIR }, timeoutMs: TIMEOUT_MS };
        return /^backend .*/m.exec((await run(executable, options)).stdout)?.[0];
      };
      await mustRun("mount", "-t", "tmpfs", "-o", "ro,noexec", "tmpfs", hardened);
      const backend = await backendWith(hardened).finally(() => mustRun("umount", hardened));
      // The kernel may forbid io_uring, but only a loaded shim can find that out.
      assert.match(backend ?? "", /io_uring/);
      assert.equal(backend, await backendWith(folder));
    }),
  await whyNoMount(),
);

test(
  "A compiled node warns and starts if it can't load the shim from memory either",
  () =>
    inFolder(async (data) => {
      const [clientPort, raftPort] = findFreePorts(2);
      await using node = new Deno.Command("strace", {
        args: [
          ...["-fD", "-o", "/dev/null", "--seccomp-bpf", "-e", "trace=memfd_create"],
          ...["-e", "inject=memfd_create:error=EPERM", executable, "serve", `--data-dir=${data}`],
          ...[`--client-port=${clientPort}`, `--raft-port=${raftPort}`],
        ],
        env: { TMPDIR: MISSING_DIRECTORY },
        stdout: "null",
        stderr: "piped",
        signal: AbortSignal.timeout(TIMEOUT_MS),
      }).spawn();
      let log = "";
      for await (const line of readLines(node.stderr)) {
        log += `${new TextDecoder().decode(line)}\n`;
        if (log.includes("Ready in")) break;
      }
      assert.match(log, /the native shim is unavailable.*Ready in/s);
    }),
  whyNoStrace,
);
