/**
 * Lists the exports of a module with `deno doc`.
 *
 * @module
 */

/** The part of a declaration in `deno doc --json` that the tests use. */
export interface Documented {
  name: string;
  accessibility?: string;
  location?: { filename: string };
  jsDoc?: { doc?: string; tags?: { kind: string }[] };
  def?: Partial<Record<"constructors" | "methods" | "properties", Documented[]>>;
}

/** Returns the exports of a module, given by its path in the repository. */
export async function exportsOf(path: string): Promise<Documented[]> {
  const { href } = new URL(`../../${path}`, import.meta.url);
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

/** Returns the members of a class or interface, named `Parent.member`. */
export function membersOf({ def, name }: Documented): Documented[] {
  const { constructors = [], methods = [], properties = [] } = def ?? {};
  return [...constructors, ...methods, ...properties].map((each) => ({
    ...each,
    name: `${name}.${each.name}`,
  }));
}

/** Whether a declaration is marked as unstable. */
export function isExperimental({ jsDoc }: Documented): boolean {
  return jsDoc?.tags?.some(({ kind }) => kind === "experimental") ?? false;
}
