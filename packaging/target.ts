/**
 * The native parts of a build: those of this host, or the pinned ones of a release.
 *
 * @module
 */

import { buildShim, type Compiler } from "../ffi/build.ts";
import { BuildError, DENO_PINNED, mustRun, ROOT } from "./tools.ts";

const INSTALL_TIMEOUT_MS = 900_000;

/** A processor architecture, by the kernel's name. */
export type Arch = Compiler["arch"];
/** The architectures of a release. */
export const ARCHES: readonly Arch[] = ["x86_64", "aarch64"];
/** The names that Debian and OCI images use. */
export const DEBIAN_ARCH: Readonly<Record<Arch, string>> = { x86_64: "amd64", aarch64: "arm64" };
/** The directory that `install_tools.sh` fills. */
export const TOOLS: string = `${ROOT}.cache/release-tools`;

/** The inputs of a build that depend on the architecture. */
export interface Target {
  arch: Arch;
  /** Path of `deno`. */
  runtime: string;
  /** Path of the io_uring shim. */
  shim: string;
  /** Compiles the launcher. */
  compiler: Compiler;
}

/** Builds the shim with the host's compiler and libraries. @throws {BuildError} */
export async function hostTarget(): Promise<Target> {
  const { arch } = Deno.build;
  const compiler = { arch, command: "cc", flags: [] };
  return { arch, compiler, runtime: Deno.execPath(), shim: await mustBuildShim({ compiler }) };
}

/**
 * Downloads the pinned tools unless they are cached, and builds each architecture's shim.
 * @throws {BuildError}
 */
export async function releaseTargets(): Promise<Target[]> {
  await mustRun("bash", {
    args: ["packaging/install_tools.sh", TOOLS, DENO_PINNED],
    timeoutMs: INSTALL_TIMEOUT_MS,
  });
  return await Promise.all(ARCHES.map(releaseTarget));
}

async function releaseTarget(arch: Arch): Promise<Target> {
  const command = `${TOOLS}/gcc/bin/${arch}-conda-linux-gnu-gcc`;
  const usr = `${TOOLS}/${arch}/build/usr`;
  const triple = `${arch}-linux-gnu`;
  const kernelHeaders = `-isystem${usr}/${triple}/include`;
  // The shim uses the host's glibc, so it is linked against the compiler's old one. Only liburing
  // comes from Debian.
  const shimFlags = [
    kernelHeaders,
    `-idirafter${usr}/include`,
    `-L${TOOLS}/${arch}/liburing`,
    "-Wl,-z,defs",
    "-s",
  ];
  // The launcher contains its glibc, so it gets Debian's maintained one.
  const flags = [
    kernelHeaders,
    `--sysroot=${usr}/..`,
    `-isystem${usr}/include/${triple}`,
    `-isystem${usr}/include`,
    `-B${usr}/lib/${triple}`,
    `-L${usr}/lib/${triple}`,
  ];
  return {
    arch,
    compiler: { arch, command, flags },
    runtime: `${TOOLS}/${arch}/deno`,
    // The shim's cache key doesn't cover the versions of the tools.
    shim: await mustBuildShim({ compiler: { arch, command, flags: shimFlags }, force: true }),
  };
}

async function mustBuildShim(options: { compiler: Compiler; force?: boolean }): Promise<string> {
  const shim = await buildShim(options);
  if (!shim.ok) throw new BuildError(`Failed to build the io_uring shim: ${shim.reason}.`);
  return shim.path;
}
