/**
 * `damage` lists the ranges that have no intact copy, and `damage accept` gives them up.
 *
 * @module
 */

import type { Command } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import {
  lossText,
  offsetsText,
  placeText,
  rangeText,
  readErrorsText,
  UNREADABLE_ADVICE,
} from "../../server/features/salvage/loss_text.ts";
import type { Damage } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";
import {
  type AllFlag,
  type NounFlags,
  printOk,
  printTable,
  printText,
  requireConfirmation,
  requireOneOrAll,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { pause } from "./signals.ts";

const POLL_MS = 200;
/**
 * Time for which all remaining segments must keep failing before the command gives up, in
 * milliseconds.
 */
const FAILING_MS_MAX = 10_000;

type Segment = Damage["segments"][number];

/** Creates `damage` and its subcommand. */
export function damageCommand(deps: ShellDeps): Command {
  const table = ({ segments }: Damage) =>
    segments.length > 0 ? segments.flatMap(linesOf) : ["No damage is known."];
  return shellCommand(deps, {
    name: "damage",
    summary: "List messages that have no intact copy.",
    examples: ["damage list", "damage accept --all"],
  }).option("--json", "print JSON")
    .addDescribeCommand({
      summary: "Show the damage of one topic.",
      usage: "<topic>",
      example: "logs",
    })
    .clientAction(async (client, { json, name }: NounFlags) => {
      const damage = await client.http<Damage>("GET /v1/damage");
      const segments = damage.segments.filter(({ topic }) => topic === (name ?? topic));
      printTable(deps, { ...damage, segments }, { json, table });
      if (damage.hiddenCount) {
        deps.warn(`Damaged segments in topics that you may not describe: ${damage.hiddenCount}.`);
      }
    })
    .addCommand(acceptCommand(deps));
}

function acceptCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "accept",
    summary: "Give up those messages. This can't be undone.",
    note: "Shows the loss, and asks. Without a terminal, it requires --yes.\n" +
      "Consumers then skip the lost offsets. All other messages are retained.",
    examples: ["damage accept --all", "damage accept logs --yes"],
  }).argument("[topic]", "only this topic")
    .option("--all", "all topics")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, topic: string | undefined, flags: AllFlag & YesFlag) => {
      const { yes } = flags;
      requireOneOrAll(topic, flags, "a topic");
      const awaitLost = () =>
        deps.interruptible((signal) => lostSegments(client, { topic, signal }));
      let lost = await awaitLost();
      if (lost.length === 0) {
        return printOk(
          deps.output,
          ` no loss is known${topic ? ` in ${printableText(topic)}` : ""}`,
        );
      }
      // A list is limited, and a rewrite may find more damage.
      for (; lost.length > 0; lost = await awaitLost()) {
        printText(deps.output, `${lost.flatMap(linesOf).join("\n")}\n`);
        if (!yes && deps.confirm === null) {
          throw new FailureError(
            "Nothing was changed. To give this up permanently, repeat the command with --yes.",
          );
        }
        const question = "Give this up permanently?";
        await requireConfirmation(deps, {
          question,
          yes,
          cancelMessage: "This loss was not accepted.",
        });
        for (const { id } of lost) await client.http("POST /v1/damage/accept", { id });
      }
      printOk(deps.output, ` accepted the loss. Now run: ${deps.prefix}check`);
    });
}

/** Waits until no segment is examined or rewritten. Returns those that wait for an acceptance. */
async function lostSegments(
  client: WalrusClient,
  { signal, topic }: { topic: string | undefined; signal: AbortSignal },
): Promise<Segment[]> {
  for (let progressMs = performance.now(); !signal.aborted; await pause(POLL_MS, signal)) {
    const { segments } = await client.http<Damage>("GET /v1/damage");
    const { busy = [], lost = [], unreadable = [] } = Object.groupBy(
      segments.filter((each) => each.topic === (topic ?? each.topic)),
      ({ state }) => state === "lost" || state === "unreadable" ? state : "busy",
    );
    if (unreadable.length > 0 && busy.length + lost.length === 0) {
      throw new FailureError(
        `Refused to give up ${placeText(unreadable[0]!)}, which is only unreadable: ` +
          `${unreadable[0]!.problem}. ${UNREADABLE_ADVICE}`,
      );
    }
    if (busy.some(({ problem }) => problem === null)) progressMs = performance.now();
    else if (busy.length === 0 || lost.length > 0) return lost;
    else if (performance.now() - progressMs >= FAILING_MS_MAX) {
      throw new FailureError(
        `Failed to salvage ${placeText(busy[0]!)}. The cluster keeps trying: ${busy[0]!.problem}`,
      );
    }
  }
  throw new FailureError("Interrupted. The cluster still applies each loss that was accepted.");
}

function linesOf(segment: Segment): string[] {
  const { dumpCommand, effects, groups = [], hidden, lost, node, problem, state } = segment;
  if (state === "unreadable") {
    return [
      printableText(`${placeText(segment)} is unreadable: ${problem}`),
      `  ${UNREADABLE_ADVICE}`,
    ];
  }
  const readErrors = readErrorsText(segment);
  const summary = state === "examining" ? "is being examined" : `has lost ${lossText(segment)}`;
  return [
    `${placeText(segment)} ${summary}${state === "salvaging" ? ", and is being rewritten" : ""}`,
    ...lost.length > 1 ? lost.map((range) => `  lost: ${rangeText(range)}`) : [],
    ...hidden.map((range) =>
      `  unknown outcome: the messages of producer ${range.producerId} at ${offsetsText(range)}`
    ),
    ...readErrors === null
      ? []
      : [`  ${readErrors}. If reads succeed again before you accept, nothing is lost.`],
    ...groups.length === 0 ? [] : [
      `  groups that may lose a commit (a name may be garbled or missing): ${groups.join(", ")}`,
    ],
    ...dumpCommand === undefined
      ? []
      : [`  Node ${node} has kept them. To read them, stop it and run: ${dumpCommand}`],
    ...effects.map((text) => `  - ${text}`),
    ...problem === null ? [] : [`  The last attempt failed: ${problem}`],
  ].map((line) => printableText(line));
}
