import assert from "node:assert/strict";
import { findFreePorts } from "../tools/local/mod.ts";
import { readLines } from "../world/mod.ts";
import { VERSION } from "../cli/common/version.ts";
import { buildShim } from "../ffi/build.ts";
import { buildExecutable } from "./mod.ts";
import { mustPassSmokeCheck } from "./smoke_check.ts";
import { inFolder, whyNotInstalled } from "../tests/helpers/world/mod.ts";
import { existsSync, readFileSync } from "node:fs";

const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 30_000;
const STARTS_AT_ONCE = 4;
/** A home directory that is not writable, even for root. */
const READ_ONLY_HOME = "/proc/self";

/** The reason why the executable can't be built on this host, or `null`. */
const missing = Deno.build.os === "linux" ? await whyNoShim() : "the executable is for Linux";
const built = missing === null
  ? buildExecutable({ output: await Deno.makeTempFile({ prefix: "walrus-exe-" }) })
  : null;
/** A second build, which runs concurrently. */
const uncompressed = missing === null
  ? buildExecutable({
    output: await Deno.makeTempFile({ prefix: "walrus-exe-" }),
    form: "launcher",
    codec: "stored",
  })
  : null;
// Each test reports a failed build. Without this handler, the rejection would abort the test run.
for (const build of [built, uncompressed]) build?.catch(() => {});

async function whyNoShim(): Promise<string | null> {
  const shim = await buildShim();
  return shim.ok ? whyNotInstalled("cc") : shim.reason;
}

interface Place {
  executable: string;
  /** The cache directory, which is initially empty. */
  cache: string;
  /** The complete environment of the test's processes. */
  env: Record<string, string>;
  folder: string;
}

function executableTest(name: string, test: (place: Place) => Promise<void>): void {
  Deno.test({
    name: missing === null ? name : `${name} (skipped: ${missing})`,
    ignore: missing !== null,
    fn: async () => {
      const { path: executable } = await built!;
      await inFolder(async (folder) => {
        const cache = `${folder}/cache`;
        await Deno.mkdir(cache, { mode: 0o700 });
        await test({ executable, cache, env: { XDG_CACHE_HOME: cache, PATH: "" }, folder });
      });
    },
  });
}

interface Said {
  code: number;
  out: string;
  error: string;
}

async function run(
  executable: string,
  options: { args: string[]; env: Record<string, string> },
): Promise<Said> {
  const { code, stdout, stderr } = await new Deno.Command(executable, {
    ...options,
    clearEnv: true,
    cwd: "/",
    stdin: "null",
    signal: AbortSignal.timeout(START_TIMEOUT_MS),
  }).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), error: decoder.decode(stderr) };
}

async function mustSayVersion(executable: string, env: Record<string, string>): Promise<string> {
  const said = await run(executable, { args: ["version"], env });
  assert.deepEqual([said.code, said.error], [0, ""]);
  assert.ok(said.out.startsWith(`walrus ${VERSION}\n`), said.out);
  return said.out;
}

function names(folder: string): string[] {
  return [...Deno.readDirSync(folder)].map((entry) => entry.name).sort();
}

/** Returns the only directory in a cache. */
function unpackedFolder(cache: string): string {
  const folders = names(`${cache}/walrus`);
  assert.equal(folders.length, 1, folders.join(" "));
  assert.match(folders[0]!, new RegExp(`^${VERSION}-[0-9a-f]{16}$`));
  return `${cache}/walrus/${folders[0]}`;
}

/** A running node. `end` resolves when it exits. */
interface RunningNode {
  child: Deno.ChildProcess;
  lines: string[];
  end: Promise<Deno.CommandStatus>;
}

async function startNode(place: Place, args: string[]): Promise<RunningNode> {
  const child = new Deno.Command(place.executable, {
    args: ["serve", ...args],
    env: place.env,
    clearEnv: true,
    cwd: place.folder,
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const lines: string[] = [];
  const ready = Promise.withResolvers<void>();
  const reading = (async () => {
    for await (const bytes of readLines(child.stderr)) {
      const line = new TextDecoder().decode(bytes);
      lines.push(line);
      if (/\bReady\b/.test(line)) ready.resolve();
    }
    ready.reject(new Error(`The node ended: ${lines.join("\n")}`));
  })();
  const end = reading.then(() => child.status);
  try {
    await withLimit(ready.promise, START_TIMEOUT_MS);
  } catch (error) {
    child.kill("SIGKILL");
    await end;
    throw error;
  }
  return { child, lines, end };
}

async function withLimit<T>(promise: Promise<T>, timeoutMs: number): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not within ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

async function stop(node: RunningNode): Promise<Deno.CommandStatus> {
  node.child.kill("SIGTERM");
  try {
    return await withLimit(node.end, STOP_TIMEOUT_MS);
  } catch (error) {
    node.child.kill("SIGKILL");
    await node.end;
    throw error;
  }
}

executableTest("The executable prints its version without any other files", async (place) => {
  const { form } = await built!;
  const version = await mustSayVersion(place.executable, place.env);
  assert.match(version, /^commit {3}([0-9a-f]{12}(\+changes)?|unknown)$/m);
  assert.match(version, /^backend {2}(io_uring|file \(io_uring .*)$/m);
  assert.match(
    version,
    form === "launcher" ? /^built .*self-extracting launcher/m : /^built .*deno compile$/m,
  );
  const short = await run(place.executable, { args: ["--version"], env: place.env });
  assert.deepEqual(short, { code: 0, out: `walrus ${VERSION}\n`, error: "" });
});

executableTest("The executable returns the program's exit codes", async ({ executable, env }) => {
  const wrong = await run(executable, { args: ["serv"], env });
  assert.deepEqual([wrong.code, wrong.out], [2, ""]);
  assert.match(wrong.error, /^walrus: unknown command 'serv'.*Did you mean serve/);
  // Runtime flags have no effect, because all arguments go to the program.
  const flag = await run(executable, { args: ["--allow-net", "version"], env });
  assert.equal(flag.code, 2, flag.error);
});

executableTest("The executable compacts a topic on a worker thread", async (place) => {
  const [raft, client] = findFreePorts(2);
  const env = { ...place.env, WALRUS_MAX_SEGMENT_ENTRIES: "2" };
  const node = await startNode({ ...place, env }, [
    "--node-id",
    "1",
    "--data-dir",
    `${place.folder}/data`,
    "--raft-port",
    `${raft}`,
    "--client-port",
    `${client}`,
  ]);
  const ask = async (path: string, body?: unknown) => {
    const headers = { "content-type": "application/json" };
    const sent = body === undefined ? {} : { method: "POST", headers, body: JSON.stringify(body) };
    return await (await fetch(`http://127.0.0.1:${client}/v1/topics${path}`, sent)).json();
  };
  try {
    await ask("", { name: "t", settings: { "cleanup.policy": "compact" } });
    for (const value of "123") await ask("/t/messages", { key: value === "3" ? "b" : "a", value });
    const endMs = performance.now() + START_TIMEOUT_MS;
    while ((await ask("/t/messages?offset=0")).messages[0].offset === 0) {
      assert.ok(performance.now() < endMs, node.lines.join("\n"));
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    assert.equal((await ask("/t/keys/a")).value, "2");
    assert.equal((await ask("/t/keys/YQ?encoding=base64url&waitMs=9000&seen=0:0")).value, "2");
    const waiting = ask("/t/keys/a?waitMs=60000&seen=0:1");
    await ask("/t/messages", { key: "a", value: null });
    assert.equal((await waiting).code, "unknownKey");
  } finally {
    assert.equal((await stop(node)).code, 0);
  }
});

executableTest("The executable signs S3 requests with AWS SDK credentials", async (place) => {
  const signed = Promise.withResolvers<string | null>();
  await using s3 = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
    signed.resolve(request.headers.get("authorization"));
    return new Response(null, { status: 403 });
  });
  const [raft, client] = findFreePorts(2);
  const env = {
    ...place.env,
    AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${s3.addr.port}`,
    AWS_SHARED_CREDENTIALS_FILE: `${place.folder}/keys`,
  };
  const keys = "[default]\naws_access_key_id = walrus\naws_secret_access_key = secret\n";
  await Deno.writeTextFile(env.AWS_SHARED_CREDENTIALS_FILE, keys);
  const node = await startNode({ ...place, env }, [
    ...["--node-id", "1", "--data-dir", `${place.folder}/data`, "--bucket", "s3://backups"],
    ...["--bootstrap", "empty", "--raft-port", `${raft}`, "--client-port", `${client}`],
  ]);
  const timer = setTimeout(() => signed.resolve(node.lines.join("\n")), START_TIMEOUT_MS);
  try {
    assert.match(`${await signed.promise}`, /^AWS4-HMAC-SHA256 Credential=walrus\//);
  } finally {
    clearTimeout(timer);
    assert.equal((await stop(node)).code, 0);
  }
});

executableTest("The executable keeps an acknowledged message after kill -9", async (place) => {
  const ports = findFreePorts(2);
  const [raft, client] = ports.map(String);
  const data = `${place.folder}/data`;
  const flags = ["--node-id", "1", "--data-dir", data, "--raft-port", raft!];
  flags.push("--client-port", client!);
  const cli = async (...args: string[]) => {
    const { executable, env } = place;
    return await run(executable, { args: ["cli", "--addr", `127.0.0.1:${client}`, ...args], env });
  };
  const first = await startNode(place, flags);
  try {
    assert.deepEqual(await cli("register", "t"), { code: 0, out: "OK\n", error: "" });
    assert.deepEqual(await cli("put", "t", "kept"), {
      code: 0,
      out: "OK partition 0, offset 0\n",
      error: "",
    });
  } finally {
    first.child.kill("SIGKILL");
  }
  assert.equal((await first.end).signal, "SIGKILL", "the signal reached the node itself");
  const second = await startNode(place, flags);
  try {
    assert.deepEqual(await cli("get", "t"), { code: 0, out: "kept\n", error: "" });
    assert.equal((await cli("get", "t")).code, 3);
  } finally {
    assert.equal((await stop(second)).code, 0);
  }
});

executableTest(
  "The executable's serve --dev serves the web console, and leaves no files behind",
  async (place) => {
    const temporary = `${place.folder}/tmp`;
    await Deno.mkdir(temporary);
    const [raft, client] = findFreePorts(2).map(String);
    const flags = ["--dev", "--raft-port", raft!, "--client-port", client!, "--log-format", "json"];
    const node = await startNode({ ...place, env: { ...place.env, TMPDIR: temporary } }, flags);
    // The runtime of the compiled form extracts the shim there, and caches it for the next start.
    const ownNames = () =>
      names(temporary).filter((name) => !name.startsWith("deno-native-addons"));
    try {
      assert.match(ownNames().join(), /^walrus-dev-\w+$/);
      const script = await fetch(`http://127.0.0.1:${client}/main.js`);
      assert.deepEqual([script.status, (await script.text()).length > 0], [200, true]);
    } finally {
      assert.equal((await stop(node)).code, 0);
    }
    assert.deepEqual(ownNames(), []);
    for (const line of node.lines) assert.equal(typeof JSON.parse(line).message, "string");
  },
);

/** Runs a test with the launcher, even if `deno compile` is available on this host. */
function launcherTest(name: string, test: (place: Place) => Promise<void>): void {
  executableTest(name, async (place) => {
    // Other hosts build the launcher by default, so it is always tested.
    const { form, path } = await built!;
    const output = `${place.folder}/walrus`;
    if (form === "launcher") await Deno.copyFile(path, output);
    else await buildExecutable({ output, form: "launcher" });
    await test({ ...place, executable: output });
  });
}

launcherTest("The launcher supports concurrent first starts", async (place) => {
  const versions = await Promise.all(
    Array.from(
      { length: STARTS_AT_ONCE },
      () => mustSayVersion(place.executable, place.env),
    ),
  );
  assert.equal(new Set(versions).size, 1);
  unpackedFolder(place.cache); // There is one directory, and no leftovers.
});

launcherTest("The launcher repairs a corrupt cache directory", async (place) => {
  await mustSayVersion(place.executable, place.env);
  const folder = unpackedFolder(place.cache);
  const damages: [string, () => Promise<void>][] = [
    ["a file is cut", () => Deno.truncate(`${folder}/walrus.js`, 1000)],
    ["a file is gone", () => Deno.remove(`${folder}/walrus_shim.so`)],
    ["nothing is there but the name", async () => {
      await Deno.remove(folder, { recursive: true });
      await Deno.mkdir(folder, { mode: 0o700 });
    }],
    ["a file has the name", async () => {
      await Deno.remove(folder, { recursive: true });
      await Deno.writeTextFile(folder, "");
    }],
    ["the power was cut before the bytes were on the disk", async () => {
      await Deno.chmod(`${folder}/walrus.js`, 0o600);
      const zeros = new Uint8Array((await Deno.stat(`${folder}/walrus.js`)).size);
      await Deno.writeFile(`${folder}/walrus.js`, zeros);
      await Deno.writeTextFile(`${folder}/boot`, "11111111-2222-3333-4444-555555555555\n");
    }],
  ];
  const whole = await Deno.readTextFile(`${folder}/walrus.js`);
  for (const [what, damage] of damages) {
    await damage();
    await mustSayVersion(place.executable, place.env);
    assert.equal(unpackedFolder(place.cache), folder, what);
    assert.equal(await Deno.readTextFile(`${folder}/walrus.js`), whole, what);
  }
});

launcherTest(
  "The launcher keeps the directories of other versions, and removes old leftovers",
  async (place) => {
    const folder = `${place.cache}/walrus`;
    const old = new Date(Date.now() - 31 * 24 * 3600 * 1000);
    const yesterday = new Date(Date.now() - 24 * 3600 * 1000);
    for (
      const [name, time] of [
        ["0.0.1-0123456789abcdef", yesterday],
        ["0.0.0-0123456789abcdef", old],
        ["tmp-1-1", yesterday],
      ] as const
    ) {
      await Deno.mkdir(`${folder}/${name}/deno`, { recursive: true, mode: 0o700 });
      await Deno.writeTextFile(`${folder}/${name}/walrus.js`, "throw new Error('an old version');");
      await Deno.utime(`${folder}/${name}`, time, time);
    }
    await Deno.chmod(folder, 0o700);
    await mustSayVersion(place.executable, place.env);
    const left = names(folder);
    assert.equal(left.length, 2, left.join(" "));
    assert.equal(left[0], "0.0.1-0123456789abcdef");
  },
);

launcherTest("The launcher skips directories that other users can write to", async (place) => {
  const home = `${place.folder}/home`;
  await Deno.mkdir(`${place.cache}/walrus`);
  await Deno.chmod(`${place.cache}/walrus`, 0o777);
  await Deno.mkdir(home, { mode: 0o700 });
  await mustSayVersion(place.executable, { ...place.env, HOME: home });
  assert.deepEqual(names(`${place.cache}/walrus`), []);
  unpackedFolder(`${home}/.cache`);
});

launcherTest("The launcher starts if it can't write to the home directory", async (place) => {
  await mustSayVersion(place.executable, place.env);
  const folder = unpackedFolder(place.cache).split("/").at(-1);
  const parent = `/var/tmp/walrus-${Deno.uid()}`;
  const elsewhere = `${parent}/${folder}`;
  const wasThere = existsSync(elsewhere);
  try {
    for (const env of [{ HOME: READ_ONLY_HOME }, {}]) {
      await mustSayVersion(place.executable, { PATH: "", ...env });
    }
  } finally {
    if (!wasThere && existsSync(elsewhere)) await Deno.remove(elsewhere, { recursive: true });
    await Deno.remove(parent).catch(() => {}); // fails if other versions are there
  }
});

launcherTest("The launcher defers a signal until the node installs its handlers", async (place) => {
  await mustSayVersion(place.executable, place.env);
  const [raft, client, nobody] = findFreePorts(3).map(String);
  const flags = ["--node-id", "2", "--data-dir", `${place.folder}/data`, "--raft-port", raft!];
  flags.push("--client-port", client!, "--join", `127.0.0.1:${nobody}`);
  const child = new Deno.Command(place.executable, {
    args: ["serve", ...flags],
    env: place.env,
    clearEnv: true,
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  const timer = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT_MS);
  while (!isRuntime(child.pid)) await new Promise((resolve) => setTimeout(resolve, 1));
  child.kill("SIGTERM");
  const { code, signal } = await child.status;
  clearTimeout(timer);
  assert.deepEqual({ code, signal }, { code: 0, signal: null });
});

/**
 * Whether the launcher has executed the runtime, which installs signal handlers a few hundred
 * milliseconds later.
 */
function isRuntime(pid: number): boolean {
  return Deno.readTextFileSync(`/proc/${pid}/cmdline`).includes("--cached-only");
}

launcherTest(
  "The launcher makes a command ignore SIGUSR1 from its start",
  async ({ executable, env }) => {
    const child = new Deno.Command(executable, { args: ["version"], env, stdout: "null" }).spawn();
    while (!isRuntime(child.pid)) await new Promise((resolve) => setTimeout(resolve, 1));
    child.kill("SIGUSR1");
    assert.equal((await child.status).code, 0);
  },
);

launcherTest(
  "The launcher hides the variables of other programs from the runtime",
  async (place) => {
    await mustSayVersion(place.executable, {
      ...place.env,
      NODE_OPTIONS: "--inspect-brk --require dotenv/config",
      NODE_CHANNEL_FD: "9",
      DENO_V8_FLAGS: "--unknown",
      OTEL_SDK_DISABLED: "unknown",
    });
  },
);

/** Each defect replaces text in the uncompressed executable with text of the same length. */
const PLANTED_DEFECTS = [
  { from: "walrus_abi\0", to: "walrus_xyz\0", error: /"shim".*the native shim is unavailable/s },
  { from: '"main.js":', to: '"gone.js":', error: /"console"/ },
  { from: "new Worker(", to: "new Wxrker(", error: /"worker"/ },
  { from: "sigusr1: 10", to: "sigusr1: 12", error: /"SIGUSR1"/ },
];

for (const { from, to, error } of PLANTED_DEFECTS) {
  executableTest(`The smoke check rejects a planted defect with ${error}`, async ({ folder }) => {
    const bytes = readFileSync((await uncompressed!).path);
    for (let at = bytes.indexOf(from); at >= 0; at = bytes.indexOf(from, at)) bytes.write(to, at);
    await Deno.writeFile(`${folder}/walrus`, bytes, { mode: 0o755 });
    await assert.rejects(mustPassSmokeCheck(`${folder}/walrus`), error);
  });
}

executableTest(
  "A build of the compiled form neither falls back nor keeps a defective file",
  async (place) => {
    const output = `${place.cache}/walrus`;
    const program = `import { buildExecutable } from "${import.meta.resolve("./mod.ts")}";
    await buildExecutable({ output: ${JSON.stringify(output)}, form: "compiled" });`;
    const { stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", program],
      env: { DENORT_BIN: "/bin/true" },
    }).output();
    assert.match(new TextDecoder().decode(stderr), /failed the check "start"/);
    assert.deepEqual(names(place.cache), []);
  },
);

launcherTest("The launcher reports a truncated executable", async ({ executable, env }) => {
  const { size } = await Deno.stat(executable);
  await Deno.truncate(executable, size - 1000);
  const said = await run(executable, { args: ["version"], env });
  assert.deepEqual([said.code, said.out], [1, ""]);
  assert.match(
    said.error,
    /^walrus: The executable is truncated or modified\. Download it again\.\n$/,
  );
});

launcherTest("The launcher detects a corrupt payload", async ({ executable, env, cache }) => {
  const file = await Deno.open(executable, { read: true, write: true });
  await file.seek(20_000_000, Deno.SeekMode.Start);
  await file.write(new Uint8Array(1000));
  file.close();
  const { code, error } = await run(executable, { args: ["version"], env });
  assert.equal(code, 1);
  assert.equal(error, "walrus: The executable is corrupt. Download it again.\n");
  assert.deepEqual(names(`${cache}/walrus`), []);
});

executableTest("The launcher works without compression", async (place) => {
  const { path } = await uncompressed!;
  await mustSayVersion(path, place.env);
});

Deno.test.afterAll(async () => {
  for (const build of [built, uncompressed]) {
    if (build !== null) await Deno.remove((await build).path);
  }
});
