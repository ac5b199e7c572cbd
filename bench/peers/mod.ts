/**
 * Builds and runs the storage engines that Walrus is compared with (peers). All are optional. See
 * README.md.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { mustHave, type Requirement } from "../requirements.ts";

/** The name of a peer. */
export type PeerName = "rocksdb" | "walrus-rust";

/** The workload of a peer. README.md lists the options that each peer supports. */
export interface PeerWork {
  work?: "append" | "read" | "readNext";
  threads?: number;
  topics?: number;
  count?: number;
  minBytes?: number;
  maxBytes?: number;
  batch?: number;
  /** A number is a sync interval in milliseconds. */
  sync?: "each" | "none" | number;
  secondsMax?: number;
}

/** A peer's result. Latencies are per operation: an append, a batch or a read. */
export interface PeerResult {
  peer: PeerName;
  version?: string;
  work: string;
  entries: number;
  bytes: number;
  seconds: number;
  p50Us: number;
  p99Us: number;
  p999Us: number;
}

/** A peer that is ready to run, or the reason why it is unavailable. */
export type BuiltPeer =
  | { ok: true; name: PeerName; path: string }
  | { ok: false; name: PeerName; reason: string };

const HERE = fileURLToPath(new URL(".", import.meta.url));
/** The build directory, which git ignores. */
const BUILD_DIRECTORY = fileURLToPath(new URL("../../.cache/peers", import.meta.url));
/**
 * Length of the output tail that is shown for a failed program. The cause is usually at the end.
 */
const REASON_CHARACTERS_MAX = 300;

/** Builds one peer if its source has changed since the last build. */
export async function buildPeer(name: PeerName): Promise<BuiltPeer> {
  await Deno.mkdir(BUILD_DIRECTORY, { recursive: true });
  switch (name) {
    case "rocksdb": {
      const libraries = ["-lrocksdb", "-lpthread"];
      return await compile(name, "c++", ["-O2", "-std=c++17"], libraries, "rocksdb_wal.cc");
    }
    case "walrus-rust":
      return await buildWithCargo(name);
  }
}

/** Runs a peer in a temporary subdirectory of `directory`. */
export async function runPeer(
  peer: BuiltPeer & { ok: true },
  options: PeerWork & { directory: string },
): Promise<PeerResult> {
  const dir = await Deno.makeTempDir({ dir: options.directory, prefix: `${peer.name}_` });
  try {
    const { ok, output, reason } = await execute(peer.path, peerArguments(options, dir));
    if (!ok) throw new Error(`${peer.name} failed: ${reason}`);
    return JSON.parse(output);
  } finally {
    await Deno.remove(dir, { recursive: true });
  }
}

/** Returns a peer's command-line arguments for `work`. */
export function peerArguments(work: PeerWork, directory: string): string[] {
  const values = {
    "--dir": directory,
    "--work": work.work,
    "--threads": work.threads,
    "--topics": work.topics,
    "--count": work.count,
    "--min": work.minBytes,
    "--max": work.maxBytes,
    "--batch": work.batch,
    "--sync": work.sync,
    "--seconds": work.secondsMax,
  };
  return Object.entries(values)
    .filter(([, value]) => value !== undefined)
    .flatMap(([name, value]) => [name, String(value)]);
}

async function compile(
  name: PeerName,
  compiler: string,
  flags: string[],
  libraries: string[],
  source: string,
): Promise<BuiltPeer> {
  const path = `${BUILD_DIRECTORY}/${name}`;
  if (await isNewer(path, `${HERE}${source}`)) return { ok: true, name, path };
  const building = `${path}.${Deno.pid}`;
  const args = [...flags, "-o", building, `${HERE}${source}`, ...libraries];
  const { ok, reason } = await execute(compiler, args, "rocksdb");
  if (!ok) return { ok, name, reason };
  await Deno.rename(building, path);
  return { ok, name, path };
}

/** Builds in a copy, so that cargo's lock file and downloads stay out of the source tree. */
async function buildWithCargo(name: PeerName): Promise<BuiltPeer> {
  const copy = `${BUILD_DIRECTORY}/walrus_rust`;
  const path = `${copy}/target/release/walrus_rust_peer`;
  if (await isNewer(path, `${HERE}walrus_rust/main.rs`)) return { ok: true, name, path };
  await Deno.mkdir(`${copy}/src`, { recursive: true });
  await Deno.copyFile(`${HERE}walrus_rust/Cargo.toml`, `${copy}/Cargo.toml`);
  await Deno.copyFile(`${HERE}walrus_rust/main.rs`, `${copy}/src/main.rs`);
  const args = ["build", "--release", "--quiet", "--manifest-path", `${copy}/Cargo.toml`];
  const { ok, reason } = await execute("cargo", args, "cargo");
  return ok ? { ok, name, path } : { ok, name, reason };
}

async function isNewer(path: string, source: string): Promise<boolean> {
  try {
    return (await Deno.stat(path)).mtime! > (await Deno.stat(source)).mtime!;
  } catch {
    return false;
  }
}

async function execute(
  command: string,
  args: string[],
  requirement?: Requirement,
): Promise<{ ok: boolean; output: string; reason: string }> {
  try {
    if (requirement) await mustHave([requirement]);
    const { success, stdout, stderr } = await new Deno.Command(command, { args }).output();
    const decoder = new TextDecoder();
    const reason = decoder.decode(stderr).trim().slice(-REASON_CHARACTERS_MAX);
    return { ok: success, output: decoder.decode(stdout), reason };
  } catch (error) {
    return { ok: false, output: "", reason: (error as Error).message };
  }
}
