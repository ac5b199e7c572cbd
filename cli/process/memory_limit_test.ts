import assert from "node:assert/strict";
import { type Logger, silentLogger } from "../../world/mod.ts";
import { cgroupLimitBytes, chooseMemoryBytes } from "./memory_limit.ts";
import { makeServeCommand } from "../serve/serve_options.ts";

const MIB = 1024 * 1024;
const V2 = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n";

function limitOf(cgroup: string, mountinfo: string, files: Record<string, string>): number {
  const all: Record<string, string> = {
    "/proc/self/cgroup": cgroup,
    "/proc/self/mountinfo": mountinfo,
  };
  for (const [path, text] of Object.entries(files)) all[`/sys/fs/cgroup/${path}`] = `${text}\n`;
  return cgroupLimitBytes((path) => all[path] ?? null);
}

Deno.test("cgroupLimitBytes() finds the lowest cgroup v2 limit, including those of ancestors", () => {
  const own = "0::/system.slice/walrus.service\n";
  const unit = "system.slice/walrus.service";
  assert.equal(limitOf(own, V2, { [`${unit}/memory.max`]: "max" }), Infinity);
  const files = { [`${unit}/memory.max`]: "3000", "system.slice/memory.max": "2000" };
  assert.equal(limitOf(own, V2, files), 2000);
  assert.equal(limitOf(own, V2, { ...files, [`${unit}/memory.high`]: "1000" }), 1000);
  assert.equal(limitOf("0::/\n", V2, { "memory.max": "4000" }), 4000, "a container");
  assert.equal(cgroupLimitBytes(() => null), Infinity);
});

Deno.test("cgroupLimitBytes() finds the cgroup v1 limit, on a host and in a container", () => {
  const mount = (root: string) =>
    `31 25 0:27 ${root} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n` +
    "32 25 0:28 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n";
  const own = "5:cpu:/other\n4:memory:/docker/abc\n0::/\n";
  const onHost = {
    "memory/memory.limit_in_bytes": "9223372036854771712",
    "memory/docker/abc/memory.limit_in_bytes": "5000",
  };
  assert.equal(limitOf(own, mount("/"), onHost), 5000);
  assert.equal(
    limitOf(own, mount("/docker/abc"), { "memory/memory.limit_in_bytes": "6000" }),
    6000,
  );
});

Deno.test("chooseMemoryBytes() uses the flag, the cgroup limit or half the RAM, and warns above the limit", () => {
  const choose = (flagMib: number | null, cgroupMib: number) => {
    const levels: string[] = [];
    const logger: Logger = {
      ...silentLogger,
      log: (level) => {
        levels.push(level);
      },
    };
    const limits = { cgroupBytes: cgroupMib * MIB, hostBytes: 8192 * MIB, logger };
    return [chooseMemoryBytes(flagMib && flagMib * MIB, limits) / MIB, levels.includes("warn")];
  };
  assert.deepEqual(choose(null, Infinity), [4096, false]);
  assert.deepEqual(choose(null, 6000), [6000, false]);
  assert.deepEqual(choose(300, 512), [300, false]);
  assert.deepEqual(choose(1024, 512), [1024, true]);
  assert.deepEqual(choose(null, 100), [256, true]);
});

Deno.test("--memory accepts systemd and Kubernetes units, and rejects values below the minimum", () => {
  const { parseArg } = makeServeCommand().options.find(({ long }) => long === "--memory")!;
  for (const text of ["512MiB", "512Mi", "512M", "512m", "0.5G", "536870912"]) {
    assert.equal(parseArg!(text, 0), 512 * MIB, text);
  }
  assert.equal(parseArg!("2GB", 0), 2e9);
  for (const text of ["512", "255MiB", "much", "", "-1G"]) {
    assert.throws(() => parseArg!(text, 0), /at least 256MiB/, text);
  }
});
