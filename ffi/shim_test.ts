import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildShim, errnoName, openShim, type Shim } from "./mod.ts";

const built = await buildShim();
const skipped = built.ok ? "" : ` (skipped: ${built.reason})`;

async function loadShim(): Promise<Shim> {
  assert(built.ok);
  const opened = await openShim({ path: built.path });
  if (!opened.ok) throw new Error(opened.reason);
  return opened.shim;
}

function testShim(name: string, fn: () => Promise<void>): void {
  Deno.test({ name: `${name}${skipped}`, ignore: !built.ok, fn });
}

testShim(
  "buildShim() builds each source once, even for concurrent calls",
  async () => {
    assert(built.ok);
    const again = await buildShim();
    assert(again.ok && !again.built);
    assert.equal(again.path, built.path);

    const defines = [`BUILT_FOR_A_TEST=${Deno.pid}`];
    const others = await Promise.all([1, 2, 3].map(() => buildShim({ defines })));
    const paths = new Set(others.map((other) => other.ok ? other.path : other.reason));
    assert.equal(paths.size, 1, [...paths].join());
    const [path] = paths;
    assert.notEqual(path, built.path);
    const opened = await openShim({ path: path! });
    assert(opened.ok);
    opened.shim.close();
    await Deno.remove(path!);
  },
);

testShim("openShim() reports why a library failed to load", async () => {
  const absent = await openShim({ path: "/nowhere/shim.so" });
  assert(!absent.ok);
  assert.match(absent.reason, /^failed to load the shim: /);
  const foreign = await openShim({ path: "libc.so.6" });
  assert(!foreign.ok);
  assert.match(foreign.reason, /^failed to load the shim: .*walrus_/s);
});

testShim("openShim() rejects a shim of another version", async () => {
  const other = await buildShim({ defines: ["WALRUS_SHIM_ABI=999"] });
  assert(other.ok);
  const opened = await openShim({ path: other.path });
  assert(!opened.ok);
  assert.match(opened.reason, /has ABI version 999, expected \d+$/);
});

testShim("openShim() loads the prebuilt shim that WALRUS_SHIM names", async () => {
  assert(built.ok);
  const program = `import { openShim } from ${JSON.stringify(import.meta.resolve("./mod.ts"))};
    const opened = await openShim();
    console.log(opened.ok ? opened.shim.path : opened.reason);`;
  const copy = await Deno.makeTempFile({ prefix: "walrus_shim_", suffix: ".so" });
  try {
    await Deno.copyFile(built.path, copy);
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "--ext=ts", program],
      env: { WALRUS_SHIM: copy },
    }).output();
    assert.equal(new TextDecoder().decode(stdout).trim(), copy);
  } finally {
    await Deno.remove(copy);
  }
});

/** Copies `ffi/` and `world/` to a temporary directory, where the copy builds its own shim. */
async function copyOfSource(): Promise<{ root: string; ffi: typeof import("./mod.ts") }> {
  const root = await Deno.makeTempDir({ prefix: "walrus_ffi_" });
  for (const part of ["ffi", "world"]) {
    const from = fileURLToPath(new URL(`../${part}`, import.meta.url));
    cpSync(from, `${root}/${part}`, { recursive: true, filter: (path) => !path.endsWith("build") });
  }
  return { root, ffi: await import(`file://${root}/ffi/mod.ts`) };
}

testShim("openShim() rebuilds a corrupt shim, and makes it readable by all users", async () => {
  const { root, ffi } = await copyOfSource();
  const first = await ffi.buildShim();
  assert(first.ok && first.built);
  // A power loss could leave the file in this state.
  await Deno.truncate(first.path);
  const opened = await ffi.openShim();
  assert(opened.ok, JSON.stringify(opened));
  opened.shim.close();
  assert.equal((await Deno.stat(first.path)).mode! & 0o777, 0o755);
  await Deno.remove(root, { recursive: true });
});

testShim("Shim.openRing() reports why the kernel rejected a ring", async () => {
  const shim = await loadShim();
  const refused = shim.openRing(1 << 20);
  assert(!refused.ok);
  assert.match(refused.reason, /^failed to set up io_uring /);
  shim.close();
});

testShim(
  "Shim.newAlignedBuffer() returns aligned, zeroed memory of the requested length",
  async () => {
    const shim = await loadShim();
    for (const length of [1, 4096, 100_000]) {
      const buffer: Uint8Array<ArrayBuffer> = shim.newAlignedBuffer(length, 4096);
      const address: number = Number(Deno.UnsafePointer.value(Deno.UnsafePointer.of(buffer)));
      assert.equal(address % 4096, 0);
      assert.deepEqual(buffer, new Uint8Array(length));
    }
    shim.close();
  },
);

Deno.test("errnoName() returns the name, or the number if the errno is unknown", () => {
  assert.equal(errnoName(5), "EIO");
  assert.equal(errnoName(28), "ENOSPC");
  assert.equal(errnoName(99_999), "errno 99999");
});
