/**
 * A backup whose steps the simulation can delay. On a fast network, a backup cycle sends all its
 * RPCs within a millisecond, so client operations would rarely interleave with them.
 *
 * @module
 */

import { BACKUP_RPC } from "../../../server/features/backup/backup_calls.ts";
import { Backup, type BackupDeps } from "../../../server/features/backup/mod.ts";
import type { Clock } from "../../../world/mod.ts";

/** The next step of the backup. */
export interface Step {
  /**
   * `refresh` is a linearizable metadata read. The others are RPCs to the node `to`
   * (`backup_calls.ts`).
   */
  readonly kind: "refresh" | keyof typeof BACKUP_RPC;
  readonly from: number;
  readonly to: number | null;
}

/** See {@link steppedBackup}. */
export type StepListener = (step: Step) => Promise<unknown> | void;

/** Returns a backup class whose steps each wait for the result of `onStep`. */
export function steppedBackup(onStep: StepListener): typeof Backup {
  return class extends Backup {
    constructor(deps: BackupDeps) {
      const { clock, metadata, nodeId: from, peers } = deps;
      const after = <T>(step: Step, work: () => Promise<T>) => {
        const waited = onStep(step);
        return waited ? waited.finally(() => turnOf(clock)).then(work) : work();
      };
      super({
        ...deps,
        metadata: {
          get state() {
            return metadata.state;
          },
          propose: (...all) => metadata.propose(...all),
          refresh: (...all) =>
            after({ kind: "refresh", from, to: null }, () => metadata.refresh(...all)),
        },
        peers: {
          call: (to, method, body, options) => {
            const names = Object.keys(BACKUP_RPC) as (keyof typeof BACKUP_RPC)[];
            const kind = names.find((name) => BACKUP_RPC[name].id === method)!;
            return after({ kind, from, to }, () => peers.call(to, method, body, options));
          },
        },
      });
    }
  };
}

/** Resumes through the process's own clock, so that a killed or paused process doesn't continue. */
function turnOf(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}
