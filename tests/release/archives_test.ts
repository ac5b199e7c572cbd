import assert from "node:assert/strict";
import { buildExecutable } from "../../packaging/mod.ts";
import { ARCHES, DEBIAN_ARCH, TOOLS } from "../../packaging/target.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { emulatingShell, extractArchive, RELEASE, shell, unpackImage } from "./artifacts.ts";

const GLIBC_MINOR_MAX = 27;

Deno.test("The arm64 archive stores messages under emulation, and both architectures read them", () =>
  inFolder(async (folder) => {
    for (const arch of ARCHES) {
      await Deno.mkdir(`${folder}/${arch}`);
      await extractArchive(arch, `${folder}/${arch}`);
    }
    await emulatingShell(
      folder,
      `
      export QEMU_LD_PREFIX="${TOOLS}/aarch64/image" XDG_CACHE_HOME=$PWD/cache
      start() { $1/walrus serve --node-id 1 --data-dir data & x86_64/walrus cli --wait 600s nodes; }
      # An emulated node on a busy host needs more than kcat's 5 s for its first response.
      logs() { timeout 600 kcat -m 300 -b 127.0.0.1:8080 -t logs -X check.crcs=true "$@"; }
      aarch64/walrus version >version
      start aarch64
      x86_64/walrus cli register logs
      seq 1000 | logs -P
      for arch in aarch64 x86_64; do
        kill -KILL $!; wait $! || true
        start $arch
        logs -C -c 1000 >$arch.out
      done`,
    );
    // The shim has loaded, but the emulator has no io_uring.
    assert.match(await shell(folder, "cat version"), /ENOSYS[^]*aarch64/);
    for (const arch of ARCHES) {
      assert.equal(await shell(folder, `cat ${arch}.out`), await shell(folder, "seq 1000"));
    }
  }));

for (const arch of ARCHES) {
  Deno.test(`The runtime and the shim for ${arch} need no glibc after 2.${GLIBC_MINOR_MAX}`, () =>
    inFolder(async (folder) => {
      // The image has the same files as the executable.
      await unpackImage(DEBIAN_ARCH[arch], folder);
      for (const name of ["walrus", "walrus_shim.so"]) {
        const text = await shell(
          folder,
          `readelf --dynamic --version-info bundle/rootfs/usr/lib/walrus/${name}`,
        );
        const minor = Math.max(
          ...text.matchAll(/GLIBC_2\.(\d+)/g).map((match) => Number(match[1])),
        );
        assert.ok(minor > 0 && minor <= GLIBC_MINOR_MAX, `${name} needs glibc 2.${minor}`);
        assert.doesNotMatch(text, /RPATH|RUNPATH/);
      }
    }));
}

Deno.test("The launcher uses a /tmp without the sticky bit, but trusts no path that others can replace", () =>
  inFolder(async (folder) => {
    await buildExecutable({ output: `${folder}/walrus`, form: "launcher" });
    const start = (prepare: string) =>
      shell(
        folder,
        `chmod 755 .; unshare --mount sh -ec '
      mount -t tmpfs -o ro none /var/tmp
      mount -t tmpfs -o mode=0777 none /tmp
      ${prepare}
      env -u HOME -u XDG_CACHE_HOME strace -f -e trace=%file -o trace setpriv --reuid 4242 --regid 4242 --clear-groups ./walrus version'`,
      );
    assert.match(await start(""), /^walrus /);
    const calls = (await shell(folder, "cat trace")).split("\n").filter((line) =>
      /\b(open|exec)/.test(line)
    );
    assert.ok(calls.some((line) => line.includes("walrus_shim.so")));
    const byPath = calls.filter((line) => line.includes('"/tmp/walrus-4242'));
    // V8 reopens the runtime to remap its code. That is safe, because it compares the inode first.
    assert.deepEqual(byPath.filter((line) => !line.includes('/walrus", O_RDONLY')), []);
    await assert.rejects(start("install -d -o 4243 /tmp/walrus-4242"), /belongs to another user/);
    await assert.rejects(
      start("install -d -o 4242 /tmp/x; ln -s x /tmp/walrus-4242"),
      /No usable directory/,
    );
  }));

Deno.test("SHA256SUMS covers every file of the release", async () => {
  const checked = await shell(RELEASE, "sha256sum --check SHA256SUMS | cut -d: -f1 | sort");
  assert.equal(checked, await shell(RELEASE, "ls --ignore SHA256SUMS | sort"));
});

Deno.test("The bill of materials lists the runtime, the native libraries and the npm packages", async () => {
  const { components } = JSON.parse(await shell(RELEASE, "cat *.cdx.json")) as {
    components: { purl: string }[];
  };
  const urls = components.map(({ purl }) => purl).join("\n");
  for (const name of ["deno", "liburing-dev", "libzstd-dev", "busybox", "aws4fetch", "preact"]) {
    assert.match(urls, new RegExp(`/${name}@\\d`));
  }
  assert.doesNotMatch(urls, /playwright/);
});
