import assert from "node:assert/strict";
import { NON_MEMBER } from "../../server/features/groups/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { painterFor } from "../common/mod.ts";
import { runProgram } from "../program.ts";

type Cli = (...args: string[]) => Promise<string>;

/**
 * Starts a node on which these groups have just committed. `cli` is anonymous, and `owner` has the
 * owner token.
 */
function withGroups(names: string[], test: (cli: Cli, owner: Cli) => Promise<void>): Promise<void> {
  return inFolder(async (dataDir) => {
    await using started = await startTestNode({}, { dataDir });
    const { address, node: { broker: { groups } } } = started;
    const paint = painterFor(false);
    const cli: Cli = async (...args) => {
      let text = "";
      const out = (more: string) => {
        text += more;
      };
      const output = {
        isTerminal: false,
        out,
        error: out,
        outBytes() {},
        paint,
        paintError: paint,
      };
      await runProgram(["cli", "--wait", "60s", "--addr", address, ...args], { output });
      return text;
    };
    await cli("register", "t");
    await groups.coordinator();
    const offset = { partition: "t", offset: 0, leaderEpoch: -1, metadata: "" };
    for (const name of names) await groups.commit(name, NON_MEMBER, [offset]);
    await test(cli, (...args) => cli("--data-dir", dataDir, ...args));
  });
}

Deno.test("walrus cli groups delete --pattern deletes only the matching groups", () =>
  withGroups(["job.1", "job.a/b %?", "jobs", "my-job.1"], async (cli) => {
    const remove = (...args: string[]) => cli("groups", "delete", "--yes", ...args);
    assert.match(await remove(), /either a group or --pattern/);
    assert.match(await remove("jobs", "--pattern", "*"), /either a group or --pattern/);
    assert.match(await remove("jobs", "--dry-run"), /require --pattern/);
    assert.match(await remove("--pattern", "job.*", "--dry-run"), /\njob\.1 .*\njob\.a.*\n$/);
    assert.equal(await remove("--pattern", "*", "--idle-for", "2h"), "Deleted 0 groups.\n");
    assert.equal(await remove("--pattern", "job.*"), "Deleted 2 groups.\n");
    assert.match(await cli("groups"), /^group .*\njobs .*\nmy-job\.1 .*\n$/);
  }));

Deno.test("walrus cli groups delete --pattern deletes the groups . and ..", () =>
  withGroups([".", "..", "job"], async (cli) => {
    assert.equal(await cli("groups", "delete", "-y", "--pattern", "*"), "Deleted 3 groups.\n");
  }));

Deno.test("walrus cli groups delete --idle-for keeps a group whose commits the user can't see", () =>
  withGroups(["billing"], async (cli, owner) => {
    await owner("grant", "anonymous", "describe,delete", "group", "*");
    await inFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/password`, "open sesame");
      await owner("users", "add", "alice", "--new-password-file", `${folder}/password`);
    });
    const remove = ["groups", "delete", "--yes", "--pattern", "*"];
    assert.equal(await cli(...remove, "--idle-for", "2h"), "Deleted 0 groups.\n");
    assert.equal(await cli(...remove), "Deleted 1 group.\n");
  }));
