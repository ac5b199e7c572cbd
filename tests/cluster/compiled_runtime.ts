/**
 * Makes `deno run` behave like the runtime of `deno compile`, which can't be downloaded on every
 * host. `compiled_program_test.ts` preloads this script. It imitates the differences that have
 * broken Walrus before, as Deno's source has them in `cli/rt/run.rs` and `ext/rt_helper/lib.rs`.
 *
 * @module
 */

const folder = Deno.env.get("COMPILED_FOLDER")!;
const { createHttpClient, dlopen } = Deno;

function replace(name: keyof typeof Deno, value: unknown): void {
  Object.defineProperty(Deno, name, { value });
}

replace("build", { ...Deno.build, standalone: true });

// The executable is the program, and takes no arguments for the runtime.
replace("execPath", () => Deno.env.get("COMPILED_EXECUTABLE"));

// After one failure to load the root store, every `fetch` and TLS connection fails. The program is
// then useless, so it ends here.
replace("createHttpClient", (options: Deno.CreateHttpClientOptions) => {
  try {
    return createHttpClient(options);
  } catch (error) {
    if (!/certificate store|CA file/.test(String(error))) throw error;
    Deno.stderr.writeSync(new TextEncoder().encode(`The root store failed to load: ${error}\n`));
    Deno.exit(1);
  }
});

// A library inside the executable is loaded from a copy in `TMPDIR`.
replace("dlopen", (path: string, symbols: Deno.ForeignLibraryInterface) => {
  if (!path.startsWith(folder)) return dlopen(path, symbols);
  const copy = Deno.makeTempFileSync();
  Deno.writeFileSync(copy, Deno.readFileSync(path));
  return dlopen(copy, symbols);
});
