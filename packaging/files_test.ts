import assert from "node:assert/strict";
import { existsSync, globSync } from "node:fs";
import { resolve } from "node:path";
import { parse } from "yaml";
import {
  makeServeCommand,
  planServe,
  type ServeFlags,
  type ServePlan,
} from "../cli/serve/serve_options.ts";
import { VERSION } from "../cli/common/version.ts";
import { formatAddress } from "../world/mod.ts";
import { manPage, programForDocuments } from "./man_page.ts";
import { makeNotice } from "./notice.ts";
import { copyDocuments } from "./archive.ts";
import { DENO_PINNED } from "./tools.ts";

async function textOf(file: string): Promise<string> {
  return await Deno.readTextFile(new URL(`files/${file}`, import.meta.url));
}

/** Parses a command line like `walrus serve`. */
function plan(words: string[], variables: Record<string, string> = {}): ServePlan {
  assert.equal(words[0], "serve");
  const command = makeServeCommand().exitOverride();
  command.parse(words.slice(1), { from: "user" });
  return planServe(command.opts<ServeFlags>(), (name) => variables[name]);
}

Deno.test("compose.yaml starts three nodes of one cluster", async () => {
  const text = await textOf("compose.yaml");
  const lines = [...text.matchAll(/^ {4}command: (.*)$/gm)].map((match) => match[1]!);
  const plans = lines.map((line) => plan(line.split(" ")));
  assert.deepEqual(plans.map(({ config }) => config.nodeId), [1, 2, 3]);
  assert.deepEqual(plans.map(({ config }) => config.join?.host), [
    undefined,
    "walrus-1",
    "walrus-1",
  ]);
  for (const { config, dataDir } of plans) {
    assert.equal(config.raftAdvertiseHost, `walrus-${config.nodeId}`);
    assert.match(text, new RegExp(`^  walrus-${config.nodeId}:\\n    image`, "m"));
    assert.match(text, new RegExp(`"?walrus-${config.nodeId}:${dataDir}"?`));
    assert.equal(config.join?.port ?? config.raft.port, config.raft.port);
    const [inside, outside] = config.clients.map(({ advertised }) => formatAddress(advertised!));
    assert.equal(inside, `walrus-${config.nodeId}:8080`);
    const { port } = config.clients[1]!.listen;
    assert.equal(outside, `127.0.0.1:909${config.nodeId}`);
    assert.ok(text.includes(`"${outside}:${port}"`));
  }
});

Deno.test("Chart.yaml has the version of the release", async () => {
  const { appVersion, version } = parse(await textOf("../chart/Chart.yaml"));
  assert.deepEqual([appVersion, version], [VERSION, VERSION]);
});

Deno.test("Containerfile exposes the ports that its node uses", async () => {
  const text = await textOf("../release/Containerfile");
  const list = /^CMD (\["serve".*\])$/m.exec(text)![1]!;
  const variables = [...text.matchAll(/^ENV (\w+)=(.*)$/gm)].map((match) => match.slice(1));
  const { config, dataDir } = plan(JSON.parse(list), Object.fromEntries(variables));
  assert.match(
    text,
    new RegExp(`^EXPOSE ${config.clients[0]!.listen.port} ${config.raft.port}$`, "m"),
  );
  assert.match(text, new RegExp(`^VOLUME ${dataDir}$`, "m"));
});

Deno.test("Dockerfile has the pinned Deno, and the configuration of the release's image", async () => {
  const text = await textOf("../../Dockerfile");
  const release = await textOf("../release/Containerfile");
  assert.ok(text.includes(`deno:bin-${DENO_PINNED} `));
  assert.equal(text.slice(text.indexOf("LABEL")), release.slice(release.indexOf("LABEL")));
});

Deno.test("Both launchers pass the same variables to the runtime", async () => {
  const namesIn = async (file: string) =>
    /RUNTIME_PREFIXES[^;]*;[^;]*;/.exec(await textOf(file))![0].match(/"\w+/g);
  assert.deepEqual(
    await namesIn("../npm/files/launcher.js"),
    await namesIn("../launcher/launcher.c"),
  );
});

Deno.test("walrus.service has a valid command line", async () => {
  const text = await textOf("walrus.service");
  const value = (pattern: RegExp) => pattern.exec(text)![1]!;
  const examples = [value(/^Environment="WALRUS_FLAGS=(.*)"$/m), value(/^#\s+WALRUS_FLAGS=(.*)$/m)];
  const ids = examples.map((flags) => {
    const line = value(/^ExecStart=walrus (.*)$/m)
      .replace("${STATE_DIRECTORY}", "/var/lib/walrus").replace("$WALRUS_FLAGS", flags);
    return plan(line.split(" ")).config.nodeId;
  });
  assert.deepEqual(ids, [1, 2]);
});

Deno.test("manPage() has every command and flag, and escapes lines that look like roff requests", async () => {
  const page = manPage(await programForDocuments());
  for (const name of ["serve", "cli", "bench", "verify", "version", "completions", "cli put"]) {
    assert.ok(page.includes(`.SS walrus ${name}\n`), name);
  }
  for (const text of ["\\-\\-dev", "\\-\\-log\\-format", "WALRUS_LOG_LEVEL", "Examples:"]) {
    assert.ok(page.includes(text), text);
  }
  assert.match(page, /^\p{ASCII}+$/u);
  const requests = page.split("\n").filter((line) => /^[.']/.test(line));
  for (const line of requests) assert.match(line, /^\.(TH|SH|SS|B|I|TP|nf|fi)\b/);
});

Deno.test("copyDocuments() leaves no dead link, and copies only the README of spec/", async () => {
  const folder = await Deno.makeTempDir({ prefix: "walrus-package-" });
  try {
    await copyDocuments(folder);
    for (const path of ["LICENSE", "README.md", "docs/operating/install.md"]) {
      assert.ok((await Deno.stat(`${folder}/${path}`)).isFile, path);
    }
    const deadLinks = globSync(`${folder}/**/*.md`).flatMap((page) =>
      [...Deno.readTextFileSync(page).matchAll(/\]\(([\w./-]+)[#)]/g)]
        .map(([, link]) => resolve(page, "..", link!)).filter((path) => !existsSync(path))
    );
    assert.deepEqual(deadLinks, []);
    const spec = await Array.fromAsync(Deno.readDir(`${folder}/spec`), ({ name }) => name);
    assert.deepEqual(spec, ["README.md"]);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("NOTICE has the licences of the packages that only a worker uses", async () => {
  const notice = await makeNotice();
  assert.match(notice, /^aws4fetch \S+ \(MIT\)$/m);
  assert.match(notice, /^@aws-sdk\/credential-provider-node \S+ \(Apache-2\.0\)$/m);
});
