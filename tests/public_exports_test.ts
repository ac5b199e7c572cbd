import assert from "node:assert/strict";
import config from "../deno.json" with { type: "json" };

/** The part of a declaration in `deno doc --json` that the tests use. */
interface Documented {
  name: string;
  jsDoc?: { doc?: string; tags?: { kind: string }[] };
  def?: Partial<Record<"constructors" | "methods" | "properties", Documented[]>>;
}

const urlOf = (path: string) => new URL(`../${path}`, import.meta.url);

async function exportsOf(path: string): Promise<Documented[]> {
  const { href } = urlOf(path);
  const args = ["doc", "--json", href];
  const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
  const symbols: { name: string; declarations: { declarationKind: string }[] }[] =
    JSON.parse(new TextDecoder().decode(stdout)).nodes[href].symbols;
  return symbols.flatMap(({ declarations, name }) =>
    declarations.filter((each) => each.declarationKind === "export").map((each) => ({
      ...each,
      name,
    }))
  );
}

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
  const marked = (await exportsOf("client/mod.ts")).flatMap((parent) => {
    const { constructors = [], methods = [], properties = [] } = parent.def ?? {};
    const members = [...constructors, ...methods, ...properties];
    return [parent, ...members.map((each) => ({ ...each, name: `${parent.name}.${each.name}` }))];
  }).filter(({ jsDoc }) => jsDoc?.tags?.some(({ kind }) => kind === "experimental"));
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
