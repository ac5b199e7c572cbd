/**
 * Lists the files that may access the clock, randomness, network and disk directly. All other code
 * is deterministic.
 *
 * @module
 */

import { isTestCode } from "./source_tree.ts";

/** A group of globals and modules that deterministic code may not use. */
export type Capability = "clock" | "random" | "deno" | "node" | "real";

interface Grant {
  /** A file, or a directory with a trailing slash. */
  target: string;
  may: readonly Capability[];
  reason: string;
}

const EVERYTHING: readonly Capability[] = ["clock", "random", "deno", "node", "real"];

const GRANTS: readonly Grant[] = [
  { target: "world/real/", may: EVERYTHING, reason: "the real implementations of World" },
  { target: "world/assert.ts", may: ["deno"], reason: "a failed assertion stops the process" },
  {
    target: "tests/sim/world/clock.ts",
    may: ["clock", "node"],
    reason: "uses setImmediate to drain microtasks",
  },
  {
    target: "tests/sim/world/crypto_calls.ts",
    may: ["clock", "node", "random"],
    reason: "orders the calls of Web Crypto",
  },
  { target: "storage/disk/", may: ["clock", "deno", "node", "real"], reason: "the real disks" },
  { target: "ffi/", may: ["deno", "node", "random"], reason: "opens, builds and hashes the shim" },
  {
    target: "client/transport/node_network.ts",
    may: ["clock", "node", "real"],
    reason: "TCP on Deno and Node",
  },
  {
    target: "client/transport/token_file.ts",
    may: ["node", "real"],
    reason: "reads the tokenFile option",
  },
  {
    target: "client/testing.ts",
    may: ["clock", "node", "real"],
    reason: "starts a node as a process",
  },
  { target: "examples/", may: EVERYTHING, reason: "applications" },
  { target: "wire/scram_keys.ts", may: ["random"], reason: "hashing is pure" },
  { target: "client/client.ts", may: ["real"], reason: "provides the default clock" },
  { target: "storage/library/walrus.ts", may: EVERYTHING, reason: "creates the library's World" },
  {
    target: "storage/library/directory_owner.ts",
    may: ["node", "real"],
    reason: "inspects a directory before that World exists",
  },
  { target: "world/sha256.ts", may: ["node"], reason: "hashing is pure" },
  { target: "server/broker/message_appends.ts", may: ["node"], reason: "hashing is pure" },
  {
    target: "server/features/compaction/key_lookup/",
    may: ["node"],
    reason: "comparisons and checksums are pure",
  },
  { target: "server/features/search/prefilter.ts", may: ["node"], reason: "a search is pure" },
  { target: "server/records/codecs.ts", may: ["node"], reason: "compression is pure" },
  { target: "server/records/gzip_members.ts", may: ["node"], reason: "compression is pure" },
  { target: "server/records/legacy_messages.ts", may: ["node"], reason: "a checksum is pure" },
  {
    target: "server/metadata/queues/dead_letter_topics.ts",
    may: ["node"],
    reason: "hashing is pure",
  },
  {
    target: "server/features/queues/control_headers.ts",
    may: ["clock"],
    reason: "uses Temporal only for parsing",
  },
  { target: "server/metadata/topic_id.ts", may: ["node"], reason: "hashing is pure" },
  {
    target: "server/cluster/membership/sealed_secret.ts",
    may: ["node"],
    reason: "ciphers are pure",
  },
  {
    target: "server/features/queues/dead_letters.ts",
    may: ["node"],
    reason: "hashing is pure",
  },
  {
    target: "server/schemas/formats/",
    may: ["clock", "node"],
    reason: "Buffer, and Temporal only for parsing",
  },
  { target: "server/rpc/proof.ts", may: ["node"], reason: "HMACs are pure" },
  { target: "server/auth/scram.ts", may: ["node"], reason: "hashes and HMACs are pure" },
  {
    target: "server/protocols/http/",
    may: ["node"],
    reason: "node:http only parses requests from injected connections",
  },
  { target: "world/own_url.ts", may: ["node"], reason: "converts a path to a URL" },
  { target: "console/", may: EVERYTHING, reason: "runs in a browser" },
  { target: "cli/", may: EVERYTHING, reason: "the process: arguments, terminal, signals, files" },
  { target: "tools/", may: EVERYTHING, reason: "starts nodes as processes" },
  { target: "main.ts", may: EVERYTHING, reason: "the executable's entry point" },
  { target: "mod.ts", may: EVERYTHING, reason: "the library's entry point" },
  { target: "spec/", may: EVERYTHING, reason: "runs the model checker" },
  { target: "packaging/", may: EVERYTHING, reason: "builds the executable" },
];

/** Whether a file may use a group of globals. */
export function isGranted(path: string, capability: Capability): boolean {
  if (isTestCode(path)) return true;
  return GRANTS.some(({ target, may }) =>
    may.includes(capability) && (target.endsWith("/") ? path.startsWith(target) : path === target)
  );
}

/** Globals that deterministic code may not use, with their capability. */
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

/** Members that deterministic code may not use, as `object.member`, with their capability. */
export const WORLD_MEMBERS: ReadonlyMap<string, Capability> = new Map<string, Capability>([
  ["Date.now", "clock"],
  ["Math.random", "random"],
  ["AbortSignal.timeout", "clock"],
]);
