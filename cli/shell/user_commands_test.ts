import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { Passwords } from "../../server/common/mod.ts";
import type { User } from "../../server/protocols/http/api.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { painterFor } from "../common/mod.ts";
import { runProgram } from "../program.ts";

type Cli = (...args: string[]) => Promise<[code: number, out: string, error: string]>;

/**
 * Runs `walrus cli` commands with a node's owner token. `password` is the path of a password file.
 */
async function withCli(
  test: (cli: Cli, password: string) => Promise<void>,
  config: Parameters<typeof startTestNode>[0] = {},
): Promise<void> {
  const paint = painterFor(false);
  await inFolder(async (folder) => {
    await using node = await startTestNode(config, { dataDir: folder });
    const password = `${folder}/password`;
    await Deno.writeTextFile(password, "open sesame\r\n");
    await test(async (...args) => {
      const said = { out: "", error: "" };
      const output = {
        isTerminal: false,
        out: (text: string) => {
          said.out += text;
        },
        outBytes: () => {},
        error: (text: string) => {
          said.error += text;
        },
        paint,
        paintError: paint,
      };
      // Connecting may be slow on a busy host.
      const start = ["cli", "--wait", "60s", "--addr", node.address];
      const owner = args[0] === "--user" ? [] : ["--data-dir", folder];
      const code = await runProgram([...start, ...owner, ...args], { output });
      return [code, said.out, said.error];
    }, password);
  });
}

async function userOf(cli: Cli, name: string): Promise<User> {
  const { users } = JSON.parse((await cli("users", "--json"))[1]) as { users: User[] };
  return users.find((user) => user.name === name)!;
}

Deno.test("walrus cli whoami shows the owner of an open cluster as a superuser", () =>
  withCli(async (cli) => {
    deepStrictEqual(await cli("whoami"), [
      0,
      "user     @local\nmethod   password\naccess   full: superuser\n",
      "",
    ]);
  }));

Deno.test("walrus cli users adds, changes and removes users", async () => {
  await withCli(async (cli, password) => {
    const [code, out, error] = await cli("users", "add", "alice", "--new-password-file", password);
    strictEqual(code, 0);
    match(error, /alice will be the first user/);
    match(out, /^OK alice has no ACLs yet\. .*--data-dir <path> grant alice alter cluster\n$/);
    strictEqual((await userOf(cli, "alice")).canLogIn, true);
    match(
      (await cli("users", "add", "alice", "--new-password-file", password))[2],
      /users password alice/,
    );
    strictEqual(
      (await cli("users", "password", "alice", "--new-password-file", password))[1],
      "OK\n",
    );
    match(
      (await cli("users", "password", "alcie", "--new-password-file", password))[2],
      /Did you mean alice/,
    );
    match(
      (await cli("users", "add", "bob", "--new-password-file", "/dev/null"))[2],
      /No password found in the first line/,
    );
    match((await cli("users", "ad", "bob"))[2], /Unknown command "ad". Did you mean add\?/);
    match((await cli("users", "delete", "bob"))[2], /Unknown user bob/);
    match((await cli("users", "delete", "alice"))[2], /the last/);
    await cli("users", "add", "bob", "--new-password-file", password);
    strictEqual((await cli("users", "delete", "alice"))[1], "OK\n");
  });
});

Deno.test("walrus cli users add warns that the first user enables authentication", async () => {
  await withCli(async (cli, password) => {
    const [, , nothing] = await cli("users", "add", "alice", "--new-password-file", password);
    match(
      nothing,
      /alice will be the first user.* denied all access\. .*grant anonymous read,write/,
    );
    const [, out, error] = await cli("users", "add", "bob", "--new-password-file", password);
    match(out, /^OK bob has no ACLs yet\. .*grant bob read,write topic <name>\n$/);
    strictEqual(error, "");
  });
  await withCli(async (cli, password) => {
    await cli("grant", "anonymous", "read,write", "topic", "*");
    await cli("grant", "*", "write", "transactional-id", "app");
    const [, , some] = await cli("users", "add", "alice", "--new-password-file", password);
    match(
      some,
      /limited to the ACLs of anonymous: read,write topic \*\n$/,
    );
  });
});

Deno.test("walrus cli grant and revoke change ACLs, and detect typos", async () => {
  await withCli(async (cli) => {
    const [code, , warning] = await cli("grant", "alice", "read,write", "topic", "logs*");
    strictEqual(code, 0);
    match(warning, /User alice doesn't exist yet/);
    strictEqual((await cli("grant", "alice", "alter", "cluster"))[2], "");
    deepStrictEqual((await cli("users"))[1].split("\n"), [
      "user   can log in  ACLs",
      "alice  no          read,write topic logs*",
      "                   alter cluster",
      "",
    ]);
    strictEqual(JSON.parse((await cli("users", "--json"))[1]).users[0].acls.length, 3);
    match(
      (await cli("revoke", "alice", "write", "topic", "logs"))[2],
      /no ACL for write topic logs/,
    );
    strictEqual((await cli("revoke", "alice", "write", "topic", "logs*"))[1], "OK\n");
    strictEqual((await userOf(cli, "alice")).acls.length, 2);
    strictEqual((await cli("revoke", "alice", "read", "topic", "logs*"))[1], "OK\n");
    strictEqual((await cli("revoke", "alice", "alter", "cluster"))[1], "OK\n", "nothing is left");
    const wrong: [string[], RegExp][] = [
      [["alice", "raed", "topic", "logs"], /Did you mean read\?/],
      [["alice", "read", "topics", "logs"], /Did you mean topic\?/],
      [["alice", "read", "topic"], /requires a name/],
      [["alice", "read", "topic", "a.ts", "b.ts"], /quote the pattern/],
      [["alice", "alter", "cluster", "x"], /cluster resource takes no name/],
    ];
    for (const [words, why] of wrong) {
      const [code, , error] = await cli("grant", ...words);
      strictEqual(code, 2, error);
      match(error, why);
    }
  });
});

Deno.test("walrus cli warns when the last superuser is removed", async () => {
  await withCli(async (cli, password) => {
    for (const name of ["carol", "dave"]) {
      await cli("users", "add", name, "--new-password-file", password);
      await cli("grant", name, "alter", "cluster");
    }
    strictEqual((await cli("revoke", "dave", "alter", "cluster"))[2], "");
    match((await cli("users", "delete", "carol"))[2], /No superuser remains.*--data-dir/);
    await cli("grant", "dave", "alter", "cluster");
    match((await cli("revoke", "dave", "alter", "cluster"))[2], /No superuser remains/);
  });
});

Deno.test("walrus cli users quota changes only the specified quotas", async () => {
  await withCli(async (cli, password) => {
    await cli("users", "add", "alice", "--new-password-file", password);
    strictEqual((await cli("users", "quota", "alice"))[0], 2);
    await cli("users", "quota", "alice", "--producer-byte-rate", "1000", "--connections", "5");
    await cli(
      "users",
      "quota",
      "alice",
      "--producer-byte-rate",
      "none",
      "--consumer-byte-rate",
      "2000",
    );
    deepStrictEqual((await userOf(cli, "alice")).quota, {
      producerByteRate: null,
      partitions: null,
      groupBytes: null,
      consumerByteRate: 2000,
      connections: 5,
    });
    match((await cli("users"))[1], /alice +yes +consumer 2000 B\/s, 5 connections +-\n/);
  });
});

Deno.test("walrus cli users add doesn't advise opening a cluster that has a password", async () => {
  await withCli(async (cli, password) => {
    const [code, out, error] = await cli("users", "add", "alice", "--new-password-file", password);
    deepStrictEqual([code, error], [0, ""]);
    match(out, /run: walrus cli grant alice alter cluster\n$/);
  }, { passwords: new Passwords(["the password of the cluster"]) });
});

Deno.test("walrus cli says that producers must compress, wherever it sets or shows compression.type", () =>
  withCli(async (cli) => {
    for (const command of [["topics", "create"], ["topics", "alter"], ["register"]]) {
      match(
        (await cli(...command, "t", "--config", "compression.type=zstd"))[2],
        /Producers must compress/,
      );
    }
    match((await cli("topics", "describe", "t"))[2], /Producers must compress/);
    await cli("topics", "alter", "t", "--delete-config", "compression.type");
    strictEqual((await cli("topics", "describe", "t"))[2], "");
  }));

Deno.test("A trim's preview says that it omits the groups which the user may not describe", () =>
  withCli(async (cli, password) => {
    const run = (line: string) => cli(...line.split(" "));
    await run("topics create t");
    await run("put t a");
    await run("groups reset hidden t --to earliest");
    await cli("users", "add", "bob", "--new-password-file", password);
    await run("grant bob delete topic t");
    const login = ["--user", "bob", "--password-file", password];
    const preview = async () =>
      (await cli(...login, "topics", "trim", "t", "latest", "--dry-run"))[2];
    match(await preview(), /^walrus: Only the groups and queues that you may describe .*\n$/);
    await run("grant bob describe group *");
    match(await preview(), /^walrus: The group hidden loses .*\n$/);
  }));

Deno.test("transactions and queues say when the user's ACLs may hide rows", () =>
  withCli(async (cli, password) => {
    await cli("users", "add", "monitor", "--new-password-file", password, "--yes");
    await cli("grant", "monitor", "describe", "cluster");
    const warningOf = async (noun: string) =>
      (await cli("--user", "monitor", "--password-file", password, noun))[2];
    for (const noun of ["transactions", "queues"]) {
      match(await warningOf(noun), RegExp(`Only the ${noun} that you may describe`));
      strictEqual((await cli(noun))[2], "");
    }
    await cli("grant", "monitor", "describe", "topic", "*");
    match(await warningOf("queues"), /Only the queues/);
    await cli("grant", "monitor", "read", "group", "*");
    strictEqual(await warningOf("queues"), "");
  }));
