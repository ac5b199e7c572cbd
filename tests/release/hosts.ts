/**
 * The hosts `db1` to `db3` of docs/operating/systemd.md: Debian containers on one network, with
 * loop devices as disks.
 *
 * @module
 */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { ROOT } from "../../packaging/tools.ts";
import { blocksOf, type DocBlock } from "../docs/doc_blocks.ts";
import { shell } from "./artifacts.ts";
import type { Container } from "./container.ts";
import { bootDebian, installDebian } from "./debian.ts";

/** The node ids, which are also the numbers of the hosts. */
export const IDS: readonly number[] = [1, 2, 3];

/** Returns the fenced blocks of the pages that match a pattern. */
export function blocksIn(pattern: string): DocBlock[] {
  return globSync(`${ROOT}${pattern}`).flatMap((path) => blocksOf(Deno.readTextFileSync(path)));
}

const BLOCKS = blocksIn("docs/**/*.md").filter(({ kind }) => kind === "systemd");

/** Owns the containers and their disks, and records which blocks of the documents have run. */
export class Hosts implements AsyncDisposable {
  readonly unusedBlocks: Set<DocBlock> = new Set(BLOCKS);
  readonly #folder: string;
  readonly #containers: Container[] = [];
  readonly #resources = new AsyncDisposableStack();
  /**
   * The `export` lines that have run. Later scripts repeat them, as if they ran in the same shell.
   */
  readonly #exports: Set<string> = new Set();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Boots the hosts. `prepare` first runs outside, in the home directory that they all get a copy
   * of.
   */
  async boot(prepare: string): Promise<void> {
    const folder = this.#folder;
    await shell(folder, "chmod 755 .; mkdir 1 nas");
    await installDebian(`${folder}/1`, ["curl", "e2fsprogs", "openssl"]);
    await shell(`${folder}/1/rootfs/root`, prepare);
    const names = IDS.map((id) => `10.0.0.${id} db${id}\n`).join("");
    await Deno.writeTextFile(`${folder}/1/rootfs/etc/hosts`, `127.0.0.1 localhost\n${names}`);
    await shell(folder, "cp -a 1 2; cp -a 1 3");
    for (const id of IDS) {
      const options = { hostname: `db${id}`, shared: `${folder}/nas` };
      this.#containers.push(this.#resources.use(await bootDebian(`${folder}/${id}`, options)));
    }
    const pids = await Promise.all(this.#containers.map((container) => container.pid()));
    const ip = (id: number) => `nsenter --net -t ${pids[id - 1]} ip`;
    await shell(folder, `${ip(1)} link add switch up type bridge`);
    for (const id of IDS) {
      await shell(
        folder,
        `${ip(1)} link add port${id} up master switch type veth peer name eth0 netns ${pids[id - 1]}
        ${ip(id)} address add 10.0.0.${id}/24 dev eth0
        ${ip(id)} link set eth0 up`,
      );
    }
  }

  /** Attaches an empty disk to a host, and returns its device. */
  async attachDisk(id: number): Promise<string> {
    const image = crypto.randomUUID();
    const folder = this.#folder;
    const device = await shell(folder, `truncate -s 3G ${image}; losetup --find --show ${image}`);
    this.#resources.defer(async () => {
      await shell(folder, `losetup --detach ${device}`);
    });
    await this.exec(
      id,
      `mknod ${device} b ${await shell(folder, `stat -c '0x%t 0x%T' ${device}`)}`,
    );
    return device;
  }

  /** Runs a script as root, and returns its output. Throws if a command fails. */
  exec(id: number, script: string): Promise<string> {
    return this.#containers[id - 1]!.exec(["cd /root", ...this.#exports, script].join("\n"));
  }

  /** Runs the block `sh systemd: NAME`. `values` replaces its example values. */
  async run(id: number, name: string, values: Record<string, string> = {}): Promise<string> {
    const block = BLOCKS.find(({ detail }) => detail === name);
    assert.ok(block, `no document has the block "${name}"`);
    let { text } = block;
    for (const [example, value] of Object.entries(values)) {
      assert.ok(text.includes(example), `the block "${name}" has no ${example}`);
      text = text.replaceAll(example, value);
    }
    const output = await this.exec(id, text);
    for (const line of text.match(/^export .*/gm) ?? []) this.#exports.add(line);
    this.unusedBlocks.delete(block);
    return output;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync();
  }
}
