import assert from "node:assert/strict";
import config from "../deno.json" with { type: "json" };
import { exportsOf, isExperimental, membersOf } from "./helpers/exports.ts";

const urlOf = (path: string) => new URL(`../${path}`, import.meta.url);

for (const path of Object.values(config.exports)) {
  Deno.test(`${path} lists its exports by name`, async () => {
    assert.doesNotMatch(await Deno.readTextFile(urlOf(path)), /^export (type )?\*/m);
  });

  Deno.test(`Each export of ${path} has a docstring`, async () => {
    const all = await exportsOf(path);
    assert.notEqual(all.length, 0);
    assert.deepEqual(all.filter(({ jsDoc }) => !jsDoc?.doc?.trim()).map(({ name }) => name), []);
  });
}

Deno.test("The client marks exactly its unstable exports and members as experimental", async () => {
  const marked = (await exportsOf("client/mod.ts")).flatMap((
    parent,
  ) => [parent, ...membersOf(parent)]).filter(isExperimental);
  assert.deepEqual(marked.map(({ name }) => name).sort(), [
    "ClientOptions.clock",
    "ClientOptions.network",
    "Clock",
    "Connection",
    "HttpOptions",
    "HttpRequest",
    "Listener",
    "Network",
    "NodeNetwork",
    "Queue.constructor",
    "Timer",
    "VerifiedNetwork",
    "WalrusClient.http",
  ]);
});
