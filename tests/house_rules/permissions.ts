/**
 * The files that may use clock, random source, network and disk directly. All others are cores.
 *
 * @module
 */

import { isTestCode } from "./source_tree.ts";

/** Groups of globals and modules that cores may not use. */
export type Capability = "clock" | "random" | "deno" | "node" | "real";

interface Grant {
  /** A file, or a folder with a slash at the end. */
  place: string;
  may: readonly Capability[];
  because: string;
}

const EVERYTHING: readonly Capability[] = ["clock", "random", "deno", "node", "real"];

const GRANTS: readonly Grant[] = [
  { place: "world/real/", may: EVERYTHING, because: "the real twins themselves" },
  { place: "world/assert.ts", may: ["deno"], because: "a broken invariant stops the process" },
  {
    place: "tests/sim/world/clock.ts",
    may: ["clock", "node"],
    because: "drains promises by an immediate",
  },
  { place: "storage/disk/", may: ["clock", "deno", "node", "real"], because: "the real disks" },
  { place: "ffi/", may: ["deno", "node", "random"], because: "opens, builds and hashes the shim" },
  {
    place: "client/node_network.ts",
    may: ["clock", "node", "real"],
    because: "TCP on Deno and Node",
  },
  { place: "client/scram_keys.ts", may: ["random"], because: "hashes only compute" },
  { place: "client/client.ts", may: ["real"], because: "gives programs a default clock" },
  { place: "storage/library/walrus.ts", may: EVERYTHING, because: "the library's own world" },
  { place: "world/sha256.ts", may: ["node"], because: "hashes only compute" },
  { place: "server/records/codecs.ts", may: ["node"], because: "zlib only computes" },
  { place: "server/metadata/dead_letter_topics.ts", may: ["node"], because: "hashes only compute" },
  {
    place: "server/features/queues/control_headers.ts",
    may: ["clock"],
    because: "Temporal only parses",
  },
  { place: "server/metadata/topic_id.ts", may: ["node"], because: "hashes only compute" },
  {
    place: "server/cluster/membership/sealed_secret.ts",
    may: ["node"],
    because: "ciphers only compute",
  },
  {
    place: "server/features/queues/dead_letters.ts",
    may: ["node"],
    because: "hashes only compute",
  },
  { place: "server/rpc/proof.ts", may: ["node"], because: "HMACs only compute" },
  { place: "server/auth/scram.ts", may: ["node"], because: "hashes and HMACs only compute" },
  {
    place: "server/protocols/http/",
    may: ["node"],
    because: "node:http reads requests, from the connections that it is given",
  },
  { place: "console/", may: EVERYTHING, because: "runs in a browser" },
  { place: "cli/", may: EVERYTHING, because: "the process: arguments, terminal, signals, files" },
  { place: "tools/", may: EVERYTHING, because: "starts nodes as processes" },
  { place: "main.ts", may: EVERYTHING, because: "the executable's entry" },
  { place: "mod.ts", may: EVERYTHING, because: "the library's entry" },
  { place: "spec/", may: EVERYTHING, because: "runs the model checker" },
  { place: "packaging/", may: EVERYTHING, because: "builds the executable" },
];

/** Whether a file may use a group of globals. */
export function isGranted(path: string, capability: Capability): boolean {
  if (isTestCode(path)) return true;
  return GRANTS.some(({ place, may }) =>
    may.includes(capability) && (place.endsWith("/") ? path.startsWith(place) : path === place)
  );
}

/** Globals that cores may not use, with their group. */
export const WORLD_GLOBALS: ReadonlyMap<string, Capability> = new Map<string, Capability>([
  ["setTimeout", "clock"],
  ["setInterval", "clock"],
  ["setImmediate", "clock"],
  ["performance", "clock"],
  ["Temporal", "clock"],
  ["crypto", "random"],
  ["Deno", "deno"],
  ["process", "node"],
  ["fetch", "deno"],
  ["WebSocket", "deno"],
  ["Worker", "deno"],
  ["BroadcastChannel", "deno"],
  ["localStorage", "deno"],
  ["navigator", "deno"],
  ["globalThis", "deno"],
]);

/** Members that cores may not use, as `object.member`, with their group. */
export const WORLD_MEMBERS: ReadonlyMap<string, Capability> = new Map<string, Capability>([
  ["Date.now", "clock"],
  ["Math.random", "random"],
  ["AbortSignal.timeout", "clock"],
]);
