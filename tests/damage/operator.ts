/**
 * An operator who runs only the commands that Walrus prints, and remembers the losses that it
 * announces.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Cluster } from "../../server/protocols/http/api.ts";
import type { Site } from "./site.ts";
import type { Written } from "./template.ts";

interface OffsetRange {
  firstOffset: number;
  endOffset: number;
}

/** A segment in the output of `walrus cli damage accept`. */
interface AnnouncedLoss {
  topic: string;
  lost: OffsetRange[];
  hidden: (OffsetRange & { producerId: string })[];
}

/**
 * The commands in the advice of `check` that change something, and need no argument from the
 * operator.
 */
const REMEDIES = /walrus cli (damage accept --all|transactions abort \d+|backup new-prefix)/g;

/** Operates one site. */
export class Operator {
  /** The commands from `check` that were run. */
  readonly commands: string[] = [];
  /** How the node was rebuilt after a refused start. */
  rebuiltBy: "restore" | "directory" | null = null;
  readonly #site: Site;
  readonly #losses: AnnouncedLoss[] = [];
  /** The output of `walrus restore --from-dir`. */
  #report = "";

  constructor(site: Site) {
    this.#site = site;
  }

  /** Starts the node. If it refuses, follows the numbered steps that it prints. */
  async start({ prefersDirectory }: { prefersDirectory: boolean }): Promise<void> {
    const site = this.#site;
    if (await site.start()) return;
    const text = site.lines.join("\n");
    const steps = text.split(/^\d\. /m).slice(1);
    assert.ok(!/internal error|^\s+at /m.test(text), `the start crashed: ${text}`);
    assert.ok(steps.length > 0, `a refused start has no remedy: ${site.lines.at(-1)}`);
    const fromDirectory = /walrus restore --from-dir \S+/.exec(text)?.[0];
    assert.ok(fromDirectory, `a refused start doesn't name the restore: ${text}`);
    const hasBackup = /^ +walrus restore --bucket /m.test(text);
    this.rebuiltBy = hasBackup && !prefersDirectory ? "restore" : "directory";
    if (hasBackup && prefersDirectory) steps.splice(0, 2, ` ${fromDirectory} --yes`);
    for (const step of steps) {
      if (step.startsWith("Start the node")) assert.ok(await site.start(), site.lines.at(-1));
      const script = step.split("\n").filter((line) => line.startsWith(" ")).join("\n");
      if (script === "") continue;
      const { success, text } = await site.shell(script);
      assert.ok(success, `the remedy failed: ${text}`);
      if (this.rebuiltBy === "directory") this.#report += text;
    }
    if (this.isMetadataUnknown) {
      const anonymous = await site.http("GET /cluster").catch(() => null);
      assert.ok(anonymous === null || !this.#report.includes("all users"), "the cluster is open");
      const { success, text } = await site.shell(
        "walrus cli --data-dir data grant anonymous alter cluster",
      );
      assert.ok(success, text);
    }
    for (const [, topic, rest] of this.#report.matchAll(/^LOST +(\S+): (.*)/gm)) {
      const [, first, last = first] = /offsets? (\d+)(?: to (\d+))?/.exec(rest!) ?? [];
      const lost = first ? [{ firstOffset: Number(first), endOffset: Number(last) + 1 }] : [];
      this.#losses.push({ topic: topic!, lost, hidden: [] });
    }
  }

  /** Whether a restore has announced that the last messages may be missing. */
  get areEndsUnknown(): boolean {
    return /^UNKNOWN the end of each partition/m.test(this.#report);
  }

  /** Whether a restore has announced that offsets may be reused, in all topics or in this one. */
  mayReuseOffsets(topic: string): boolean {
    return this.areEndsUnknown || this.#report.includes(`\nUNKNOWN ${topic}: its last offsets.`);
  }

  /** Whether a restore has announced that topics, queues and users may be missing. */
  get isMetadataUnknown(): boolean {
    return /^UNKNOWN some metadata changes/m.test(this.#report);
  }

  /**
   * Runs `check` and its remedies, if it fails. Polls over HTTP to save processes. Returns whether
   * it passed.
   */
  async attend(): Promise<boolean> {
    const { problems } = await this.#site.http<Cluster>("GET /cluster");
    const failures = problems.filter(({ severity }) => severity !== "note");
    if (!failures.some(({ advice }) => advice.match(REMEDIES))) return failures.length === 0;
    const { success, text } = await this.#site.shell("walrus cli check");
    for (const command of new Set(success ? [] : text.match(REMEDIES))) await this.#run(command);
    return false;
  }

  async #run(command: string): Promise<void> {
    const { success, text } = await this.#site.shell(`${command} --yes`);
    this.#losses.push(...parseLosses(text));
    assert.ok(success, `${command} failed: ${text}`);
    this.commands.push(command);
  }

  /**
   * Whether a loss in this topic was announced. The state that its log stores may then be older.
   */
  isDamaged(topic: string): boolean {
    return this.isMetadataUnknown || this.#losses.some((loss) => loss.topic === topic);
  }

  /** Whether the loss of this message was announced. */
  isLost(topic: string, { offset, producerId }: Written): boolean {
    if (this.areEndsUnknown) return true;
    const covers = ({ endOffset, firstOffset }: OffsetRange) =>
      offset >= firstOffset && offset < endOffset;
    return this.#losses.filter((loss) => loss.topic === topic).some(({ hidden, lost }) =>
      lost.some(covers) ||
      hidden.some((range) => `${range.producerId}` === producerId && covers(range))
    );
  }
}

/**
 * Parses the output of the command itself, because it also accepts damage that is found while it
 * runs.
 */
function parseLosses(text: string): AnnouncedLoss[] {
  const rangeOf = (match: RegExpMatchArray) => ({
    firstOffset: Number(match.groups!.first),
    endOffset: Number(match.groups!.last ?? match.groups!.first) + 1,
  });
  return text.split(/^(?=\S)/m).filter((block) => block.includes(" has lost ")).map((block) => {
    const rangesAfter = (
      prefix: string,
    ) => [
      ...block.matchAll(new RegExp(`${prefix} offsets? (?<first>\\d+)( to (?<last>\\d+))?`, "g")),
    ];
    return {
      topic: block.split(",")[0]!,
      lost: rangesAfter("lost:?").map(rangeOf),
      hidden: rangesAfter("producer (\\d+) at").map((match) => ({
        ...rangeOf(match),
        producerId: match[1]!,
      })),
    };
  });
}
