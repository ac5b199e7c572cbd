import assert from "node:assert/strict";
import { parse } from "yaml";
import { skippable, WHY_NOT_LINUX } from "../tests/helpers/world/mod.ts";
import { buildExecutable } from "./executable.ts";
import { configuredForm } from "./form.ts";
import { ROOT } from "./tools.ts";

async function withVariable<T>(value: string, work: () => T): Promise<Awaited<T>> {
  const before = Deno.env.get("EXECUTABLE_FORM");
  Deno.env.set("EXECUTABLE_FORM", value);
  try {
    return await work();
  } finally {
    if (before === undefined) Deno.env.delete("EXECUTABLE_FORM");
    else Deno.env.set("EXECUTABLE_FORM", before);
  }
}

Deno.test("configuredForm() reads EXECUTABLE_FORM, and ignores an empty value", async () => {
  assert.equal(await withVariable("launcher", configuredForm), "launcher");
  assert.equal(await withVariable("compiled", configuredForm), "compiled");
  assert.equal(await withVariable("", configuredForm), undefined);
});

Deno.test(
  skippable("buildExecutable() rejects an invalid EXECUTABLE_FORM", WHY_NOT_LINUX),
  () =>
    assert.rejects(
      withVariable("static", () => buildExecutable({ output: "/dev/null/walrus" })),
      /EXECUTABLE_FORM is "static"\. Set it to compiled or launcher\./,
    ),
);

Deno.test("Each workflow passes the repository's EXECUTABLE_FORM to all its jobs", () => {
  const folder = `${ROOT}.github/workflows`;
  for (const { name } of Deno.readDirSync(folder)) {
    const { env } = parse(Deno.readTextFileSync(`${folder}/${name}`));
    assert.equal(env?.EXECUTABLE_FORM, "${{ vars.EXECUTABLE_FORM || 'compiled' }}", name);
  }
});
