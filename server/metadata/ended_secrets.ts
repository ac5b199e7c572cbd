/**
 * Secrets that were ended before their expiry: sessions after a logout, and used join tokens.
 *
 * They are entries of the cluster-wide dynamic settings, which all releases store and none lists.
 * The last word of each value is an expiry in Unix seconds, after which the entry is deleted.
 *
 * | name | value |
 * | --- | --- |
 * | `ended.session.PRINCIPAL` | the expiries of its ended sessions, in ascending order |
 * | `ended.join.EXPIRY` | the node that used the token, and the token's expiry |
 *
 * @module
 */

import { UnavailableError } from "../common/mod.ts";
import { ALL_NODES } from "./cluster_settings.ts";
import type { NodeInfo } from "./command.ts";
import type { Metadata } from "./metadata.ts";
import type { MetadataState } from "./state.ts";

const PREFIX = "ended.";
/** Maximum number of listed sessions of a principal. A full list ends all earlier ones too. */
const SESSIONS_MAX = 16;
/** Time for which an expired entry is kept for nodes with a late clock, in seconds. */
const KEPT_S = 3600;
/** Maximum time that is added to a session to make its expiry unique, in seconds. */
const EXTRA_S_MAX = 60;

type State = Pick<MetadataState, "nodeSettings">;

/** Dependencies of the functions that end a secret. `nowMs` is in Unix milliseconds. */
export interface EndingDeps {
  readonly metadata: Pick<Metadata, "propose" | "state">;
  readonly nowMs: number;
}

/** Identifies a session by its principal, and its expiry in Unix seconds. */
export interface SessionId {
  readonly name: string;
  readonly endS: number;
}

/** Whether the session was ended by a logout. */
export function isSessionEnded(state: State, { endS, name }: SessionId): boolean {
  const ended = expiriesIn(entryOf(state, `session.${name}`));
  return ended.includes(endS) || (ended.length === SESSIONS_MAX && endS < ended[0]!);
}

/**
 * Returns the first expiry from `endS` on that no ended session has. Each logout uses up one
 * second, so a loop of logins and logouts would otherwise extend its sessions without limit.
 *
 * @throws {UnavailableError} after more than one logout a second, and a burst of
 * {@link EXTRA_S_MAX}.
 */
export function freeSessionEndS(state: State, { endS, name }: SessionId): number {
  for (let freeS = endS; freeS <= endS + EXTRA_S_MAX; freeS++) {
    if (!isSessionEnded(state, { endS: freeS, name })) return freeS;
  }
  throw new UnavailableError(`${name} has logged out too often: retry in a few seconds`);
}

/** Ends a session on all nodes. @throws {UnavailableError} */
export async function endSession(deps: EndingDeps, session: SessionId): Promise<void> {
  while (!isSessionEnded(deps.metadata.state, session)) {
    const name = `session.${session.name}`;
    const ended = [...expiriesIn(entryOf(deps.metadata.state, name)), session.endS];
    await replace(deps, name, ended.sort((a, b) => a - b).slice(-SESSIONS_MAX).join(" "));
  }
}

/**
 * Gives the join token with the expiry `endS` to a node. Returns false if another node has it.
 * @throws {UnavailableError}
 */
export async function claimJoinToken(
  deps: EndingDeps,
  { endS, node }: { endS: number; node: NodeInfo },
): Promise<boolean> {
  const name = `join.${endS}`;
  const value = `${node.incarnation} ${node.publicKey} ${endS}`;
  if (entryOf(deps.metadata.state, name) === undefined) await replace(deps, name, value);
  return entryOf(deps.metadata.state, name) === value;
}

function entryOf({ nodeSettings }: State, name: string): string | undefined {
  return nodeSettings.get(ALL_NODES)?.[PREFIX + name];
}

function expiriesIn(value: string | undefined): number[] {
  return value?.split(" ").map(Number) ?? [];
}

/** Sets an entry, unless it is changed concurrently. Also deletes the expired entries. */
async function replace(
  { metadata, nowMs }: EndingDeps,
  name: string,
  value: string,
): Promise<void> {
  const isReplaced = ([each, text]: [string, string]) =>
    each === PREFIX + name ||
    (each.startsWith(PREFIX) && expiriesIn(text).at(-1)! + KEPT_S < nowMs / 1000);
  const entries = Object.entries(metadata.state.nodeSettings.get(ALL_NODES) ?? {});
  await metadata.propose({
    kind: "configureNodes",
    node: ALL_NODES,
    before: Object.fromEntries(entries.filter(isReplaced)),
    settings: { [PREFIX + name]: value },
  });
}
