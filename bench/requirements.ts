/**
 * The programs that benchmarks need, how to detect each, and what to install if it is missing.
 *
 * @module
 */

interface Probe {
  /** A command that succeeds if the requirement is met. Spaces separate its arguments. */
  readonly command: string;
  /** What the command must print, if older versions don't work. */
  readonly output?: RegExp;
  readonly install: string;
}

const PROBES = {
  cargo: { command: "cargo --version", install: "Rust's cargo, from https://rustup.rs" },
  cc: { command: "cc --version", install: "a C compiler (Debian: gcc)" },
  ext4: {
    command: "mkfs.ext4 -V",
    output: /^mke2fs (?!1\.([0-3]\d|4[0-6])\b)/,
    install: "e2fsprogs 1.47 or later",
  },
  java: { command: "javac -version", install: "a JDK (Debian: default-jdk-headless)" },
  kcat: { command: "kcat -V", install: "kcat" },
  losetup: { command: "losetup --version", install: "losetup (Debian: mount)" },
  maven: { command: "mvn --version", install: "Maven (Debian: maven)" },
  // Older versions reject the setting `sync_interval`.
  nats: {
    command: "nats-server --version",
    output: /: v(?!1\.|2\.\d\.)/,
    install: "nats-server 2.10 or later, from https://nats.io/download (Debian 12 has only 2.9)",
  },
  npm: { command: "npm --version", install: "Node.js and npm, from https://nodejs.org" },
  openssl: { command: "openssl version", install: "OpenSSL (Debian: openssl)" },
  python: { command: "python3 --version", install: "Python 3 (Debian: python3)" },
  redis: { command: "redis-server --version", install: "Redis (Debian: redis-server)" },
  rocksdb: {
    command: "c++ -std=c++17 -M -include rocksdb/db.h -x c++ /dev/null",
    install: "a C++ compiler and RocksDB's headers (Debian: g++ and librocksdb-dev)",
  },
  taskset: { command: "taskset --version", install: "taskset (Debian: util-linux)" },
  unshare: { command: "unshare --version", install: "unshare (Debian: util-linux)" },
  xfs: { command: "mkfs.xfs -V", install: "xfsprogs" },
} satisfies Record<string, Probe>;

/** The name of a program or library that a benchmark needs. */
export type Requirement = keyof typeof PROBES;

/** A requirement is not met. Callers print the message without a stack trace. */
export class RequirementError extends Error {}

/** @throws {RequirementError} with what to install, if any requirement is not met. */
export async function mustHave(requirements: readonly Requirement[]): Promise<void> {
  const advice: string[] = [];
  for (const name of requirements) {
    if (!await isMet(PROBES[name])) advice.push(`install ${PROBES[name].install}`);
  }
  if (advice.length > 0) throw new RequirementError(advice.join("; "));
}

async function isMet({ command, output }: Probe): Promise<boolean> {
  const [program, ...args] = command.split(" ");
  try {
    const { stderr, stdout, success } = await new Deno.Command(program!, { args }).output();
    const decoder = new TextDecoder();
    return success && (output?.test(decoder.decode(stdout) + decoder.decode(stderr)) ?? true);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
