import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { WalrusClient } from "../client/mod.ts";
import { type FakeNode, LONG_TIMEOUT, startFakeNode } from "../tests/helpers/client/mod.ts";
import { startTestNode } from "../tests/helpers/test_node.ts";
import { formatAddress } from "../world/mod.ts";
import { HELP_COLUMNS, type Output, painterFor, pathOf, withSubcommands } from "./common/mod.ts";
import { findFreePorts } from "../tools/local/mod.ts";
import { makeProgram, runProgram } from "./program.ts";
import { offsetsTable } from "./shell/group_commands.ts";
import { fake } from "../tests/helpers/fake.ts";
import type { ShellDeps } from "./shell/parts.ts";
import { shellCommands } from "./shell/shell_commands.ts";

/** Runs a command line and returns its output. */
async function run(...args: string[]): Promise<{ code: number; out: string; error: string }> {
  const said = { out: "", error: "" };
  const output: Output = {
    isTerminal: false,
    out: (text) => {
      said.out += text;
    },
    outBytes: (bytes) => {
      said.out += new TextDecoder().decode(bytes);
    },
    error: (text) => {
      said.error += text;
    },
    paint: painterFor(false),
    paintError: painterFor(false),
  };
  const code = await runProgram(args, { output });
  return { code, ...said };
}

Deno.test("a usage error doesn't quote the password of a URL", async () => {
  const commands = [
    ["serve", "--bucket", "s3://key:a/hunter2@backups/prod"],
    ["serve", "--buckett=s3://key:hunter2@backups"],
    ["restore", "--bucket", "key:hunter2@backups"],
    ["verify", "--bucket=https://hunter2@backups"],
    ["check-bucket", "s3://key:it's@hunter2@backups"],
    ["cli", "--addr", "http://admin:hunter2@backups:8080", "topics"],
  ];
  for (const args of commands) {
    const { code, error } = await run(...args);
    strictEqual(code, 2, error);
    match(error, /\*\*\*@backups|'--buckett'/);
    doesNotMatch(error, /hunter2/);
  }
});

/** Runs `walrus cli` against a node. */
function cliFor(address: string): typeof run {
  const cli: typeof run = async (...args) => {
    const result = await run("cli", "--addr", address, ...args);
    // Message timestamps differ between runs.
    result.out = result.out.replaceAll(/"timestamp_ms":\d+,/g, "");
    // Connecting may time out on a busy host. The command then had no effect.
    return /Can't connect to .*: timed out after/.test(result.error) ? await cli(...args) : result;
  };
  return cli;
}

/** Registers a test that runs `walrus cli` against a node. */
function testCli(name: string, test: (cli: typeof run) => Promise<void>): void {
  Deno.test(name, async () => {
    await using node = await startTestNode();
    await test(cliFor(node.address));
  });
}

/** Registers a test that runs `walrus cli` against a fake node, which can inject faults. */
function testFake(name: string, test: (cli: typeof run, node: FakeNode) => Promise<void>): void {
  Deno.test(name, async () => {
    await using standIn = await startFakeNode();
    await test(cliFor(standIn.address), standIn.node);
  });
}

testCli("walrus cli runs single commands, and returns exit codes for scripts", async (cli) => {
  deepStrictEqual(await cli("register", "t"), { code: 0, out: "OK\n", error: "" });
  deepStrictEqual(await cli("put", "t", "two words"), {
    code: 0,
    out: "OK partition 0, offset 0\n",
    error: "",
  });
  deepStrictEqual(await cli("get", "t"), { code: 0, out: "two words\n", error: "" });
  deepStrictEqual(await cli("get", "t"), { code: 3, out: "", error: "EMPTY\n" });
  strictEqual(JSON.parse((await cli("state", "t")).out).current_segment, 1);
  strictEqual(JSON.parse((await cli("metrics")).out).id, 1);
  const unknown = await cli("get", "nobody");
  deepStrictEqual([unknown.code, unknown.out], [1, ""]);
  match(unknown.error, /^walrus: unknown topic nobody.*\n$/);
});

testCli("walrus cli shows the cluster, and registers topics with settings", async (cli) => {
  strictEqual(
    (await cli("register", "t", "--replication-factor", "1", "--config", "fsync=5ms")).code,
    0,
  );
  const { topics: [topic] } = JSON.parse((await cli("topics", "--json")).out);
  deepStrictEqual([topic.name, topic.fsync], ["t", "5ms"]);
  strictEqual(JSON.parse((await cli("nodes", "--json")).out).nodes[0].id, 1);
  match(
    (await cli("topics", "replication", "t", "1")).out,
    /replication factor: 1, partitions in progress: 0/,
  );
  strictEqual(
    JSON.parse((await cli("topics", "replication", "t", "--json")).out).replicationFactor,
    1,
  );
  match(
    (await cli("topics", "replication", "t", "2")).error,
    /invalid replication factor 2 .* allows 1 to 1/,
  );
  match((await cli("nodes", "remove", "3")).error, /node 3 not found/);
  match((await cli("nodes", "remove", "1")).error, /last/);
  strictEqual((await cli("register", "t", "--config", "fsync")).code, 2);
  match(
    (await cli("register", "t", "--config", "fsync=often")).error,
    /invalid value "often" for fsync/,
  );
  strictEqual((await cli("nodes", "remove", "x")).code, 2);
  match(
    (await cli("backup", "new-prefix", "--yes")).error,
    /backup is not configured on this node: .*--bucket/,
  );
});

testCli(
  "walrus cli check lists background jobs, and fails while expected nodes are missing",
  async (cli) => {
    strictEqual((await cli("register", "t", "--replication-factor", "3")).code, 0);
    const { code, out } = await cli("check", "--jobs");
    strictEqual(code, 0, out);
    match(out, /^ +1 +checkpoint +ok /m);
    strictEqual((await cli("check", "--nodes", "2")).code, 1);
    strictEqual((await cli("nodes", "expect", "3")).code, 0);
    match((await cli("check")).out, /^BAD .* under-replicated: t\. .* 1 of 3 expected nodes/);
    strictEqual((await cli("nodes", "expect", "1")).code, 0);
    strictEqual((await cli("check")).code, 0);
  },
);

Deno.test("walrus verify rejects a path that is not a data directory", async () => {
  const { code, out, error } = await run("verify", "--data-dir", "/nonexistent/walrus");
  deepStrictEqual([code, out], [1, ""]);
  match(error, /^walrus: \/nonexistent\/walrus is not a Walrus data directory.*\n$/);
});

testCli("walrus cli get consumes many messages, and prints their exact bytes", async (cli) => {
  await cli("register", "t");
  for (const message of ["a\r", "b", "c", "d"]) await cli("put", "t", message);
  strictEqual((await cli("get", "t", "--count", "2")).out, "a\r\nb\n");
  strictEqual((await cli("get", "t", "--all", "--raw")).out, "cd");
});

testCli("walrus cli get --peek doesn't advance the cursor", async (cli) => {
  await cli("register", "t");
  strictEqual((await cli("get", "t", "--peek")).code, 3);
  for (const message of ["a", "b", "c"]) await cli("put", "t", message);
  strictEqual((await cli("get", "t")).out, "a\n");
  strictEqual((await cli("get", "t", "--peek")).out, "b\n");
  strictEqual((await cli("get", "t", "--peek", "--all")).out, "b\nc\n");
  strictEqual(
    (await cli("get", "t", "--peek", "-n", "1", "--json")).out,
    '{"partition":0,"partition_count":1,"offset":1,"text":"b"}\n',
  );
  strictEqual((await cli("get", "t")).out, "b\n");
  await cli("put", "t", "d");
  await cli("topics", "trim", "t", "3");
  match((await cli("get", "t", "--peek")).error, /Skipped 1 message \(offset 2\): deleted/);
  match((await cli("get", "nobody", "--peek")).error, /unknown topic nobody/);
});

testCli(
  "walrus cli topics trim reports what it deleted, and delete --yes doesn't prompt",
  async (cli) => {
    await cli("register", "t");
    for (const message of ["a", "b", "c"]) await cli("put", "t", message);
    strictEqual(
      (await cli("topics", "trim", "t", "2")).out,
      "OK 2 messages deleted: t now starts at offset 2\n",
    );
    strictEqual(
      (await cli("topics", "trim", "t", "1")).out,
      "OK 0 messages deleted: t now starts at offset 2\n",
    );
    match((await cli("topics", "trim", "t", "4")).error, /4 exceeds the high watermark 3/);
    deepStrictEqual(await cli("topics", "delete", "t", "--yes"), {
      code: 0,
      out: "OK\n",
      error: "",
    });
    const gone = await cli("topics", "delete", "t", "--yes");
    deepStrictEqual([gone.code, gone.out], [1, ""]);
    match(gone.error, /^walrus: unknown topic t/);
  },
);

Deno.test("walrus reports a usage error in one line, and returns 2", async () => {
  const wrong: [string[], RegExp][] = [
    [["serv"], /unknown command 'serv'.*Did you mean serve/],
    [["cli", "gett", "t"], /Unknown command "gett"\. Did you mean get\?/],
    [["cli", "create", "t"], /Unknown command "create"\. Did you mean topics create\?/],
    [["cli", "describe", "t"], /Did you mean topics describe\?/],
    [["cli", "delete", "t", "--yes"], /Did you mean topics delete\?/],
    [["cli", "repl"], /Did you mean walrus cli, without a command\?/],
    [["repl"], /Did you mean walrus cli, without a command\?/],
    [["cli", "add-user", "bob"], /Did you mean users add\?/],
    [["cli", "topics", "descibe", "t"], /Did you mean describe\?/],
    [["cli", "topics", "orders"], /Did you mean walrus cli topics describe orders\?/],
    [["cli", "queues", "take", "t", "q"], /Did you mean acquire\?/],
    [["cli", "topics", "alter", "t"], /at least one of/],
    [["cli", "tail", "t", "--format", "%x"], /Unknown placeholder %x/],
    [["cli", "--timeout", "30", "topics"], /with a unit/],
    [["restore", "--bucket", "s3://backups", "--json"], /requires --dry-run/],
    [["cli", "users", "create", "bob"], /Unknown command "create"\. Did you mean add\?/],
    [["cli", "--adr", "x"], /unknown option '--adr'.*Did you mean --addr/],
    [["serve", "--password=it's=secret"], /unknown option '--password' \(/],
    [["cli", "--addr", "x", "metrics"], /HOST:PORT/],
    [["cli", "put", "t"], /Missing message/],
    [["cli", "put", "t", "x", "--file", "y"], /not both/],
    [["cli", "get", "t", "--raw", "--json"], /cannot be used with/],
    [["cli", "get", "a/b"], /Invalid topic name "a\/b"/],
    [["serve", "--node-id", "x"], /Expected an integer/],
    [["bench", "--depth", "0"], /1 to 100000/],
    [["bench", "--topic-prefix", "a b"], /topic-prefix/],
  ];
  for (const [args, message] of wrong) {
    const { code, out, error } = await run(...args);
    deepStrictEqual([code, out], [2, ""], args.join(" "));
    match(error, message);
    match(error, /^walrus: [^\n]*\n$/);
  }
});

Deno.test("walrus help reports an unknown command", async () => {
  for (const args of [["help", "servr"], ["cli", "help", "putt"]]) {
    const { code, out, error } = await run(...args);
    deepStrictEqual([code, out], [2, ""]);
    match(error, /^Unknown command "(servr|putt)"\.\n/);
  }
  strictEqual((await run("help", "serve")).code, 0);
});

testCli("walrus prints the OS error if it can't read a file", async (cli) => {
  await cli("register", "t");
  const unreadable = [
    ["put", "t", "--file", "/nonexistent/x"],
    ["users", "add", "bob", "--new-password-file", "/nonexistent/x"],
    ["--password-file", "/nonexistent/x", "topics"],
    ["--data-dir", "/nonexistent/x", "topics"],
  ];
  for (const args of unreadable) {
    const { code, error } = await cli(...args);
    strictEqual(code, 1, args.join(" "));
    match(error, /^walrus: Can't read .*\/nonexistent\/x.*: No such file or directory\.[^()]*\n$/m);
  }
});

Deno.test("walrus returns 1 and prints one line if no node listens", async () => {
  const { code, out, error } = await run("cli", "--addr", "127.0.0.1:1", "metrics");
  deepStrictEqual([code, out], [1, ""]);
  match(error, /^walrus: Can't connect to 127\.0\.0\.1:1: connection refused.*walrus serve.*\n$/);
});

Deno.test("walrus prints its version to stdout, and its help to stderr if there are no arguments", async () => {
  const version = await run("version");
  const keys = version.out.split("\n").map((line) => line.split(" ")[0]);
  deepStrictEqual(keys, ["walrus", "commit", "backend", "built", "runtime", ""]);
  match(version.out, /^walrus \d+\.\d+\.\d+\n/);
  match(version.out, /(io_uring|file \(.+\))\n.* run from source\n/);
  const nothing = await run();
  deepStrictEqual([nothing.code, nothing.out], [2, ""]);
  match(nothing.error, /Usage: walrus/);
});

Deno.test("Every command's help lists all its flags and shows two examples", async () => {
  const nothing = () => {};
  const paint = painterFor(false);
  const output = { out: nothing, outBytes: nothing, error: nothing, paint, paintError: paint };
  const program = await makeProgram({
    output: { isTerminal: false, ...output },
    build: null,
    onExitCode: nothing,
  });
  for (const command of withSubcommands(program)) {
    const path = pathOf(command);
    const { code, out, error } = await run(...path.split(" ").slice(1), "--help");
    deepStrictEqual([code, error], [0, ""], path);
    const lines = out.trimEnd().split("\n");
    for (const { flags } of command.options) ok(out.includes(flags), `${path} hides ${flags}`);
    const examplesAt = lines.indexOf("Examples:");
    const tooWide = lines.slice(0, examplesAt).filter((line) => line.length > HELP_COLUMNS);
    deepStrictEqual(tooWide, [], path);
    const examples = lines.slice(examplesAt + 1);
    ok(examples.filter((line) => line.startsWith("  walrus ")).length >= 2, `${path}: ${out}`);
    doesNotMatch(out, /\|[A-Z]/, "names in capitals are not listed");
  }
});

testCli("walrus cli accepts upper-case commands, as in the protocol", async (cli) => {
  deepStrictEqual(await cli("REGISTER", "t"), { code: 0, out: "OK\n", error: "" });
  match((await cli("PUT", "t", "two", "words")).out, /^OK partition 0, offset \d\n$/);
  strictEqual((await cli("GET", "t", "--json")).out, '{"text":"two words"}\n');
});

testCli("walrus cli groups shows lag, resets offsets and deletes groups", async (cli) => {
  await cli("register", "t", "--partitions", "2");
  for (let i = 0; i < 3; i++) await cli("put", "t/1", "x");
  await cli("groups", "reset", "billing", "t/1", "--to", "1");
  match(
    (await cli("groups")).out,
    /^group +state +members +partitions +lag +age +topics\nbilling +empty +0 +1 +2 +[\d.]+ m?s +t\n$/,
  );
  const { error, out } = await cli("groups", "describe", "billing");
  match(out, /lag +age +last commit +member\nt\/0 +- +0 +0 +- .*\nt\/1 +1 +3 +2 +[\d.]+ m?s /);
  match(error, /The group has no members/);
  strictEqual(JSON.parse((await cli("groups", "--json")).out).groups[0].name, "billing");
  match((await cli("groups", "describe", "nobody")).error, /group nobody not found/);
  const reset = ["groups", "reset", "billing", "t/1", "--to"];
  strictEqual(
    (await cli(...reset, "2")).out,
    "partition  before  after\nt/1             1      2\nOK\n",
  );
  for (const place of ["earliest", "2026-01-05T10:30Z"]) {
    match((await cli(...reset, place, "--dry-run")).out, /current +new\nt\/1 +2 +0\n$/);
  }
  match(
    (await cli("groups", "reset", "two words", "t", "--to", "latest", "--dry-run")).error,
    /two words had no committed offsets in t/,
  );
  match((await cli(...reset.slice(0, -1), "--shift-by", "-1")).out, /t\/1 +2 +1\n/);
  strictEqual((await cli(...reset.slice(0, -1))).code, 2);
  deepStrictEqual((await cli(...reset, "tomorrow")).code, 2);
  strictEqual((await cli("groups", "delete", "billing")).out, "OK\n");
  match((await cli("groups", "delete", "billing")).error, /group billing not found/);
});

Deno.test("offsetsTable() shows the member of each partition", () => {
  const position = {
    topic: "t",
    partition: 1,
    committedOffset: 1000,
    endOffset: 3500,
    lag: 2500,
    lagMs: 5000,
    member: "m",
  };
  const committedTime = new Date(2026, 0, 5, 10, 30).toISOString();
  const members = [{ id: "m", clientId: "app", host: "::1", partitionCount: 1 }];
  deepStrictEqual(offsetsTable({ members, offsets: [{ ...position, committedTime }] }), [
    "partition  committed    end    lag  age  last commit          member",
    "t/1            1,000  3,500  2,500  5 s  2026-01-05 10:30:00  app at ::1",
  ]);
});

testCli("walrus cli put appends a file as lines, records, or one message", async (cli) => {
  const file = await Deno.makeTempFile();
  try {
    await cli("register", "t");
    await Deno.writeTextFile(file, "one\ntwo\0three\n");
    strictEqual((await cli("put", "t", "--file", file, "--delimiter", "\\n")).out, "OK 2\n");
    strictEqual((await cli("put", "t", "-f", file, "-0")).out, "OK 2\n");
    strictEqual((await cli("put", "t", "-f", file, "--whole")).out, "OK partition 0, offset 4\n");
    strictEqual((await cli("put", "t", "--", "--file")).out, "OK partition 0, offset 5\n");
    const { out } = await cli("get", "t", "--all", "--json");
    deepStrictEqual(out.trimEnd().split("\n").map((line) => JSON.parse(line).text), [
      "one",
      "two\0three",
      "one\ntwo",
      "three\n",
      "one\ntwo\0three\n",
      "--file",
    ]);
    const missing = await cli("put", "t", "--file", `${file}.missing`);
    deepStrictEqual([missing.code, missing.out], [1, ""]);
    match(missing.error, /Can't read .*\.missing: /);
  } finally {
    await Deno.remove(file);
  }
});

testCli("walrus cli writes and prints keys, headers and partitions", async (cli) => {
  await cli("register", "t", "--partitions", "3");
  const put = ["put", "t", "v 1", "--key", "a", "-H", "from=web", "-H", "x=a=b"];
  match((await cli(...put)).out, /^OK partition \d, offset 0\n$/);
  await cli("put", "t/2", "v 2");
  const all = ["tail", "t", "--from", "earliest", "--no-follow", "--json"];
  const { out } = await cli(...all);
  const printed = out.trimEnd().split("\n").map((line) => JSON.parse(line));
  const { partition, ...first } = printed.find(({ text }) => text === "v 1");
  const headers = [{ name: "from", text: "web" }, { name: "x", text: "a=b" }];
  deepStrictEqual(first, { partition_count: 3, offset: 0, key: "a", headers, text: "v 1" });
  ok(partition < 3);
  deepStrictEqual(printed.find(({ text }) => text === "v 2").partition, 2);
  // put --json reads the output of tail --json.
  await cli("register", "copy");
  const file = await Deno.makeTempFile();
  try {
    await Deno.writeTextFile(file, out);
    const { out: result } = await cli("put", "copy", "--json", "--repartition", "--file", file);
    deepStrictEqual(JSON.parse(result), {
      ok: true,
      count: 2,
      partitions: [{ partition: 0, count: 2 }],
    });
  } finally {
    await Deno.remove(file);
  }
  const copied = (await cli("tail", "copy", "--from", "0", "--no-follow", "--json")).out;
  deepStrictEqual(copied.match(/"key":"a","headers":.*"v 1"/g)?.length, 1);
  // A group has an offset in each partition.
  const billing = ["tail", "t", "--group", "billing", "--from", "earliest", "--no-follow"];
  deepStrictEqual((await cli(...billing)).out.split("\n").sort(), ["", "v 1", "v 2"]);
  strictEqual((await cli(...billing)).error, "EMPTY\n");
  match(
    (await cli("groups", "describe", "billing")).out,
    /\nt\/0 .*\nt\/1 .*\nt\/2 +([12]) +\1 +0 /,
  );
  strictEqual(JSON.parse((await cli("state", "t", "--json")).out).partitions.length, 3);
  strictEqual((await cli("state", "t/2")).code, 0);
  strictEqual((await cli("put", "t", "x", "--header", "wrong")).code, 2);
});

testCli("walrus cli topics --settings lists all settings, without a node", async () => {
  const { code, out } = await run("cli", "--addr", "127.0.0.1:1", "topics", "--settings");
  strictEqual(code, 0);
  for (const name of ["replication.factor", "retention.ms", "max.message.bytes"]) {
    match(out, new RegExp(`(^|  )${name} `, "m"));
  }
});

Deno.test("walrus cli tries its addresses in order", async () => {
  await using standIn = await startFakeNode();
  const answer = await run("cli", "--addr", `127.0.0.1:1,${standIn.address}`, "register", "t");
  deepStrictEqual(answer, { code: 0, out: "OK\n", error: "" });
});

testCli("walrus cli tail reads from any offset and doesn't move the cursor", async (cli) => {
  await cli("register", "t");
  deepStrictEqual(await cli("tail", "t", "--no-follow"), { code: 3, out: "", error: "EMPTY\n" });
  for (const message of ["a", "b", "c", "d"]) await cli("put", "t", message);
  strictEqual((await cli("tail", "t", "--from", "earliest", "--no-follow")).out, "a\nb\nc\nd\n");
  strictEqual((await cli("tail", "t", "--from", "-2", "-n", "1")).out, "c\n");
  strictEqual(
    (await cli("tail", "t", "--from", "3", "-n", "1", "--json")).out,
    '{"partition":0,"partition_count":1,"offset":3,"text":"d"}\n',
  );
  strictEqual((await cli("tail", "t", "--from", "earliest", "-n", "2", "-0")).out, "a\0b\0");
  strictEqual((await cli("tail", "t", "--from", "start")).code, 2);
  const billing = ["--group", "billing", "--no-follow"];
  strictEqual(
    (await cli("tail", "t", ...billing, "--from", "earliest", "-n", "3")).out,
    "a\nb\nc\n",
  );
  strictEqual((await cli("tail", "t", ...billing)).out, "d\n");
  strictEqual((await cli("tail", "t", ...billing)).code, 3);
  await cli("groups", "reset", "billing", "t", "--to", "2");
  strictEqual((await cli("tail", "t", ...billing)).out, "c\nd\n");
  // A new group that starts at the end misses no message between two runs.
  strictEqual(
    (await cli("tail", "t", "--group", "nightly", "--no-follow", "--from", "latest")).code,
    3,
  );
  await cli("put", "t", "e");
  strictEqual((await cli("tail", "t", "--group", "nightly", "--no-follow")).out, "e\n");
  strictEqual((await cli("tail", "nobody")).code, 1);
  strictEqual((await cli("get", "t")).out, "a\n");
});

testCli(
  "walrus cli tail reports how many messages were trimmed before it read them",
  async (cli) => {
    await cli("register", "t");
    for (const message of ["a", "b", "c", "d"]) await cli("put", "t", message);
    const billing = ["tail", "t", "--group", "billing", "--no-follow", "--json"];
    await cli(...billing, "--from", "earliest", "-n", "1");
    await cli("topics", "trim", "t", "3");
    deepStrictEqual(await cli(...billing), {
      code: 1,
      out: '{"partition":0,"partition_count":1,"offset":3,"text":"d"}\n',
      error: "Skipped 2 messages (offsets 1 to 2): deleted before they were read.\n",
    });
    deepStrictEqual(await cli(...billing), { code: 3, out: "", error: "EMPTY\n" });
    const from = await cli("tail", "t", "--from", "2", "--no-follow");
    deepStrictEqual([from.code, from.out], [1, "d\n"]);
    match(from.error, /^Skipped 1 message \(offset 2\)/);
    // Trimmed messages are also reported if no message remains, but only once.
    await cli("put", "t", "e");
    await cli("topics", "trim", "t", "5");
    match((await cli(...billing)).error, /^Skipped 1 message \(offset 4\).*\n$/);
    deepStrictEqual(await cli(...billing), { code: 3, out: "", error: "EMPTY\n" });
  },
);

testCli("walrus cli creates, alters and describes a topic, and looks up its keys", async (cli) => {
  const run = (line: string) => cli(...line.split(" "));
  await run(
    "topics create t --partitions 2 --replication-factor 1 --config cleanup.policy=compact",
  );
  match((await run("topics create t")).error, /already exists/);
  for (const key of ["a/b?", ".."]) {
    for (const value of ["old", "new"]) await run(`put t/1 ${value} --key ${key}`);
    strictEqual((await run(`lookup t ${key} --format %k=%s`)).out, `${key}=new`);
  }
  strictEqual((await run("lookup t missing")).code, 3);
  await run("topics alter t --partitions 3 --config retention.ms=1d");
  match(
    (await run("topics describe t")).out,
    /^1 +1 +1 +1 +1 +0 +4\n2 .*^retention.ms +86400000 /ms,
  );
  await run("topics alter t --delete-config retention.ms");
  const topic = JSON.parse((await run("topics describe t --json")).out);
  deepStrictEqual(
    [topic.retention.ms, topic.isCompacted, topic.replicationFactor],
    [null, true, 1],
  );
  match((await run("topics alter other --partitions 2")).error, /unknown topic other/);
  const check = await run("check --nodes 2 --json");
  deepStrictEqual([check.code, JSON.parse(check.out).topicCount], [1, 1]);
  match((await run("topics --settings --json")).out, /"name":"retention.ms","default":"-1"/);
});

Deno.test("walrus cli tail starts at a time in each partition, and prints a template", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  await client.createTopic("t", { partitions: 3 });
  const old = { value: "old", timestampMs: Date.UTC(2020, 0) };
  const timestampMs = Date.UTC(2022, 0);
  const recent = { value: "new", key: "k", headers: [{ name: "h", value: "1" }], timestampMs };
  await client.produce("t/0", [old]);
  await client.produce("t/1", [old, old, recent]);
  await client.produce("t/2", [recent]);
  const tail = async (name: string, format: string) =>
    (await cliFor(node.address)(
      "tail",
      name,
      "--from",
      "2021-01-01",
      "--no-follow",
      "--format",
      format,
    )).out;
  deepStrictEqual((await tail("t", "%p:%o\\n")).split("\n").sort(), ["", "1:2", "2:0"]);
  strictEqual(await tail("t/1", "%k\\t%s %h %T %%s"), `k\tnew h=1 ${timestampMs} %s`);
});

testCli("walrus cli suggests a topic with a similar name", async (cli) => {
  await cli("register", "server-logs");
  const { code, error } = await cli("get", "servr-logs");
  strictEqual(code, 1);
  match(error, /^walrus: unknown topic servr-logs.*Did you mean server-logs\?\n$/);
  doesNotMatch((await cli("get", "something-else")).error, /Did you mean/);
});

testCli("walrus cli shows the cluster as tables and lines, and checks it", async (cli) => {
  await cli("register", "t");
  match((await cli("nodes")).out, /^node +role .*\n1 +leader +yes .*\n$/);
  match((await cli("topics")).out, /^topic +leader .*\nt +node 1 .*\n$/);
  const watched = await cli("watch", "--count", "2");
  match(watched.out, /^(.* 1 of 1 nodes live, metadata leader 1, 1 topic, 1 segment, .*\n){2}$/);
  const look = JSON.parse((await cli("watch", "-n", "1", "--json")).out);
  deepStrictEqual([look.nodes.length, look.topics[0].name], [1, "t"]);
  deepStrictEqual(await cli("check"), {
    code: 0,
    out: "NOTE the cluster has one node, so each message has only one copy. " +
      "If a disk fails, only a backup can recover its messages. To replicate them, add nodes\n" +
      "     Walrus test (unknown) on node 1\nOK   1 node, 1 topic, 1 segment: all live\n",
    error: "",
  });
});

testFake("walrus cli warns if the storage of the queried node has failed", async (cli, node) => {
  const page = {
    id: 1,
    storageFailure: "Read-only file system.",
    nodes: [],
    topics: [],
    next: null,
  };
  node.httpResponse = () => `HTTP/1.1 200 OK\r\n\r\n${JSON.stringify(page)}`;
  for (const list of ["nodes", "topics"]) {
    match((await cli(list)).error, /^walrus: storage has failed on the queried node 1: /);
  }
});

Deno.test("walrus cli check --within waits for a node that doesn't accept connections yet", async () => {
  const listen = { host: "127.0.0.1", port: findFreePorts(1)[0]! };
  const check = (within: string) =>
    run("cli", "--addr", formatAddress(listen), "check", "--within", within);
  const checked = check("60s");
  match((await check("0s")).error, /connection refused/);
  await using _node = await startTestNode({ clients: [{ listen }] });
  strictEqual((await checked).code, 0);
});

Deno.test("walrus cli --wait chooses the address of a node that is ready", async () => {
  await using starting = await startFakeNode();
  await using ready = await startFakeNode();
  const answer = (raftLeader: number | null) => () =>
    `HTTP/1.1 200 OK\r\n\r\n${JSON.stringify({ raftLeader })}`;
  starting.node.httpResponse = answer(null);
  ready.node.httpResponse = answer(1);
  const addresses = `${starting.address},${ready.address}`;
  // If it waited for the first node, the test would not end.
  const { code } = await run("cli", "--addr", addresses, "--wait", "3600s", "register", "t");
  deepStrictEqual([code, ready.node.topics.has("t")], [0, true]);
});

// The guesses for the interactive shell are in `shell/script_test.ts`.
Deno.test("walrus shows its equivalent of an rpk, nats, kcat or redis-cli command", async () => {
  const guesses = [
    ["topic list", "topics list"],
    ["topic create orders -p 3", "topics create <topic>"],
    ["topic produce logs", "put <topic> <message>"],
    ["topic consume logs -n 1", "tail <topic> --from earliest"],
    ["cli topic describe logs", "topics describe <topic>"],
    ["cli topic delete old", "topics delete <topic>"],
    ["cli group list", "groups list"],
    ["cli group describe billing", "groups describe <group>"],
    ["cluster info", "nodes"],
    ["cli acl user list", "users"],
    ["pub logs hello", "put <topic> <message>"],
    ["sub logs", "tail <topic>"],
    ["stream ls", "topics list"],
    ["cli stream add orders", "topics create <topic>"],
    ["cli stream info logs", "topics describe <topic>"],
    ["cli stream purge logs", "topics trim <topic> <before>"],
    ["cli consumer ls logs", "groups list"],
    ["cli consumer next logs billing", "tail <topic> --group <group> -n 1"],
    ["server list", "nodes"],
    ["cli publish logs hello", "put <topic> <message>"],
    ["-L", "topics"],
    ["-b localhost:9091 -L", "--addr <host:port> topics"],
    ["-P -t logs", "put <topic> <message>"],
    ["-C -t logs", "tail <topic> --from earliest"],
    ["cli -L", "topics"],
    ["cli -C -t logs -o beginning -e", "tail <topic> --from earliest"],
    ["cli -G billing logs", "tail <topic> --group <group>"],
    ["cli consume -t logs", "tail <topic> --from earliest"],
    ["cli produce -t logs", "put <topic> <message>"],
    ["cli consume logs -o beginning -c 1", "tail <topic> --from earliest"],
    ["ping", "check"],
    ["cli -h localhost -p 9091 ping", "--addr <host:port> [command]"],
    ["cli info", "nodes"],
  ] as const;
  for (const [guess, usage] of guesses) {
    const { code, out, error } = await run(...guess.split(" "));
    deepStrictEqual(
      [code, out, error.split("Did you mean ")[1]],
      [2, "", `walrus cli ${usage}?\n`],
    );
  }
  for (const help of ["-h", "-h serve", "cli -h", "cli -h put", "cli put -h logs"]) {
    strictEqual((await run(...help.split(" "))).code, 0, help);
  }
});

testCli("walrus cli accepts list and describe after each noun", async (cli) => {
  await cli("register", "list");
  await cli("groups", "reset", "list", "list", "--to", "earliest");
  await cli("queues", "set", "list", "ls");
  const nouns = shellCommands(fake<ShellDeps>({ prefix: "" }))
    .filter(({ commands }) => commands.length > 0).map((command) => command.name());
  strictEqual(nouns.length >= 9, true);
  // A cluster has only one of each.
  for (const noun of nouns.filter((each) => each !== "backup" && each !== "upgrade")) {
    match((await cli(noun, "--help")).out, /^Usage: .* \[options\] \[command\]\n[^]*^ +describe/m);
    const { code, error } = await cli(noun, "describe", noun === "nodes" ? "1" : "list");
    const isAbsent = ["mirror", "transactions", "users"].includes(noun);
    strictEqual(code, isAbsent ? 1 : 0, `${noun}: ${error}`);
    const keysOf = async (...words: string[]) =>
      Object.keys(JSON.parse((await cli(noun, ...words, "--json")).out));
    for (const word of ["list", "ls"]) deepStrictEqual(await keysOf(word), await keysOf(), noun);
  }
  strictEqual(JSON.parse((await cli("queues", "describe", "ls", "--json")).out).topic, "list");
  strictEqual(JSON.parse((await cli("groups", "describe", "list", "--json")).out).name, "list");
  strictEqual(JSON.parse((await cli("queues", "describe", "list", "ls", "--json")).out).name, "ls");
});
