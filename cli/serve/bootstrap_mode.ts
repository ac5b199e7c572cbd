/**
 * The value of `walrus serve --bootstrap`: how the first node creates a cluster if none exists. See
 * docs/operating/restore.md.
 *
 * @module
 */

import { InvalidArgumentError } from "commander";
import { parseTime } from "../common/mod.ts";

/**
 * `guarded` creates an empty cluster only if no other node has data, and the bucket has no backup.
 */
export type BootstrapMode = "empty" | "guarded" | BootstrapRestore;

/** Selects the backup from which the cluster is created. */
export interface BootstrapRestore {
  /** The cluster id, or its first characters. */
  cluster: string;
  /** Time of the restore point, in Unix milliseconds. Default: the latest. */
  at?: number;
  /** The cluster with the newest backup in the bucket, if that is another one. */
  ignoreNewer?: string;
  /** Whether the node starts although objects are missing. */
  acceptLoss?: boolean;
}

/** A relative or local time could select another restore point at each start. */
const ABSOLUTE_TIME = /\dT.*(Z|[+-]\d\d:\d\d)$/;

/** Parses `--bootstrap`. @throws {InvalidArgumentError} */
export function bootstrapMode(text: string): BootstrapMode {
  if (text === "empty" || text === "guarded") return text;
  const mode: BootstrapRestore = { cluster: "" };
  for (const item of text.split(",")) {
    const [, name, value = ""] = /^([a-z-]+)=(\S+)$/.exec(item) ?? [];
    if (name === "restore") mode.cluster = value;
    else if (name === "ignore-newer") mode.ignoreNewer = value;
    else if (item === "accept-loss") mode.acceptLoss = true;
    else if (name === "at" && ABSOLUTE_TIME.test(value)) {
      mode.at = parseTime(value, Infinity) ?? reject();
    } else reject();
  }
  return mode.cluster === "" ? reject() : mode;
}

function reject(): never {
  throw new InvalidArgumentError(
    "Expected empty, guarded or restore=<cluster>[,at=<time>][,ignore-newer=<cluster>][,accept-loss]. " +
      "The time needs a zone, as in 2026-12-20T10:00Z.",
  );
}
