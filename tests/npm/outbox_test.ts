import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { Walrus } from "../../mod.ts";
import { buildLibraryPackage, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import { until } from "../cluster/load.ts";
import { filesIn, realLogFiles } from "../helpers/real_logs.ts";
import { blocksIn, Project, Started } from "./project.ts";

const RUNTIMES = { Node: ["node"], Deno: [Deno.execPath(), "run", "-q", "-A"] } as const;
const OUTBOX =
  blocksIn("docs/guides/embedding.md").find(({ detail }) => detail === "outbox.mjs")!.text;
const FILES = realLogFiles().length > 0 ? realLogFiles() : filesIn(`${ROOT}docs/internals`, ".md");
const LINES: readonly string[] = FILES.flatMap((file) =>
  Deno.readTextFileSync(file).split(/\r?\n/)
);
/** The program gets this many lines at its start, and again during each upload. */
const FEED_LINES = Math.ceil(LINES.length / 30);
/** What happens to the uploads of each run. Later uploads succeed. */
const RUNS = [
  ["accept", "refuse", "accept", "kill"],
  ["accept", "accept", "accept and kill"],
  ["accept", "network error", "accept", "kill"],
  [],
] as const;

const project: Readonly<Project> = new Project(Deno.makeTempDirSync({ prefix: "walrus_outbox_" }));

Deno.test.beforeAll(async () => {
  project.write("package.json", '{ "type": "module" }');
  assert.equal(await project.run("node -p 'typeof Deno'"), "undefined", "node is not Deno");
  await buildLibraryPackage(project.folder);
  await project.run("npm install --ignore-scripts --no-audit --prefer-offline ./*.tgz");
});
Deno.test.afterAll(() => Deno.remove(project.folder, { recursive: true }));

/** Sends all lines through an outbox program. Throws unless each one arrives under its offset. */
async function checkOutbox(source: string, [command, ...args]: readonly string[]): Promise<void> {
  project.write("outbox.mjs", source);
  await project.run("rm -rf outbox");
  const received: { id: number; line: string }[] = [];
  let fedCount = 0;
  for (const outcomes of RUNS) {
    let uploadCount = 0;
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      async (request) => {
        const events = await request.json();
        const outcome = outcomes[uploadCount++] ?? "accept";
        const storedCount = fedCount;
        feed();
        if (storedCount < fedCount) {
          await program.waitFor(new RegExp(`^stored ${storedCount}$`, "m"));
        }
        if (outcome.startsWith("accept")) received.push(...events);
        if (outcome.endsWith("kill")) child.kill("SIGKILL");
        if (outcome === "network error") return Response.redirect("http://127.0.0.1:1", 307);
        return new Response(null, { status: outcome === "accept" ? 204 : 503 });
      },
    );
    const url = `http://127.0.0.1:${server.addr.port}`;
    const env = {
      ...Deno.env.toObject(),
      NO_COLOR: "1",
      no_proxy: "127.0.0.1",
      NO_PROXY: "127.0.0.1",
    };
    const options = { cwd: project.folder, detached: true, env };
    const child = spawn(command!, [...args, "outbox.mjs", url], options);
    await using program = new Started(child);
    child.stdin.on("error", () => {}); // A kill breaks the pipe.
    const feed = () => {
      const lines = LINES.slice(fedCount, fedCount + FEED_LINES);
      fedCount += lines.length;
      child.stdin.write(lines.map((line) => `${line}\n`).join(""));
    };
    feed();
    if (outcomes.length === 0) {
      await until("the last line has arrived", () => received.at(-1)?.id === LINES.length - 1);
      child.kill("SIGKILL");
    }
    assert.equal(await program.ended(), "SIGKILL", program.output.slice(-2000));
    // Inspect a copy, so that the next run does the crash recovery itself.
    await project.run("rm -rf copy; cp -r outbox copy");
    await using log = await Walrus.open({ dataDir: `${project.folder}/copy` });
    fedCount = log.topicEntryCount("events");
    for (const [, offset] of program.output.matchAll(/^stored (\d+)$/gm)) {
      assert(Number(offset) < fedCount, `the acknowledged entry ${offset} is missing`);
    }
  }
  const lostCount = LINES.length - new Set(received.map(({ id }) => id)).size;
  assert.equal(lostCount, 0, `${lostCount} lines were lost`);
  for (const { id, line } of received) assert.equal(line, LINES[id]);
  assert(received.length <= LINES.length + 500, "only the unconfirmed batch arrives twice");
}

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  Deno.test(`The guide's outbox survives failed uploads and kill -9 on ${name}`, () =>
    checkOutbox(OUTBOX, runtime));

  Deno.test(`A waiting loop keeps ${name} alive until close()`, async () => {
    // The timer is unreferenced, and outlasts those of the store.
    const source = `import { Walrus } from "${LIBRARY_PACKAGE}";
      import { setTimeout } from "node:timers";
      const log = await Walrus.open({ dataDir: "waiting" });
      setTimeout(() => log.close(), 2500).unref();
      for await (const entry of log.entries("events"));
      console.log("ended");`;
    project.write("waiting.mjs", source);
    assert.equal(await project.run(`${runtime.join(" ")} waiting.mjs`), "ended");
  });
}

Deno.test("The outbox test detects a commit before the upload", async () => {
  const planted = OUTBOX.replace(/^( +while .*\n)( +await log\.commit.*\n)/m, "$2$1");
  assert.notEqual(planted, OUTBOX);
  await assert.rejects(checkOutbox(planted, RUNTIMES.Node), /lines were lost/);
});
