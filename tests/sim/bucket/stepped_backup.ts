/**
 * The backup of a node whose steps a simulation can delay. On a fast network a round asks all its questions within a
 * millisecond, and clients hardly ever get anything done in between.
 *
 * @module
 */

import { BACKUP_RPC } from "../../../server/features/backup/backup_calls.ts";
import { Backup, type BackupParts } from "../../../server/features/backup/mod.ts";
import type { Clock } from "../../../world/mod.ts";

/** What the backup is about to do. */
export interface Step {
  /** `refresh`: it reads metadata with a confirmation. Others are calls to the node `to` (`backup_calls.ts`). */
  readonly kind: "refresh" | keyof typeof BACKUP_RPC;
  readonly from: number;
  readonly to: number | null;
}

/** See {@link steppedBackup}. */
export type StepListener = (step: Step) => Promise<unknown> | void;

/** Returns the class. Each step waits for what `onStep` returns. */
export function steppedBackup(onStep: StepListener): typeof Backup {
  return class extends Backup {
    constructor(parts: BackupParts) {
      const { clock, metadata, nodeId: from, peers } = parts;
      const after = <T>(step: Step, work: () => Promise<T>) => {
        const waited = onStep(step);
        return waited ? waited.finally(() => turnOf(clock)).then(work) : work();
      };
      super({
        ...parts,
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

/** A process that was killed or paused meanwhile doesn't go on. */
function turnOf(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}
