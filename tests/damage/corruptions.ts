/**
 * Finds the bytes of a template that are in use, and corrupts some of them.
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";
import { parseSegmentLogName } from "../../server/replication/segment/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { FILE_FOOTER_BYTES } from "../../storage/layout/file_footer.ts";
import {
  CATALOG_LOG_ID,
  dataFileName,
  DataFiles,
  DEFAULT_LIMITS,
  type LogImage,
} from "../../storage/layout/mod.ts";
import { readCheckpoint, recover } from "../../storage/recovery/recovery.ts";
import { silentLogger } from "../../world/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import {
  type Damage,
  damageFile,
  FILE_FAULTS,
  RANGE_FAULTS,
} from "../helpers/storage/disk_damage.ts";
import type { SeededRandom } from "../sim/world/mod.ts";

/** A range of a file that holds one structure. */
export interface Target {
  kind: string;
  /** The name of the log or structure. Absent if the target is the whole file. */
  name?: string;
  /** The path within the template. */
  path: string;
  start: number;
  lengthBytes: number;
}

/** Only the newest object of these kinds is in use. */
const SUPERSEDED_KINDS = ["bucket meta", "bucket restore-points"];

/** Returns all targets of a template. */
export async function findTargets(folder: string): Promise<Target[]> {
  const logs = await logTargets(folder);
  const isOffloaded = (path: string) => {
    const segment = /segments\/tiered~\d+\/0\/0*(\d+)/.exec(path)?.[1];
    return segment !== undefined && logs.every(({ name }) => name !== `segment/tiered/${segment}`);
  };
  const files = fileTargets(folder).map((file) =>
    isOffloaded(file.path) ? { ...file, kind: "bucket segments, offloaded" } : file
  );
  const targets = [...logs, ...files];
  return targets.filter(({ kind, lengthBytes }) => lengthBytes > 0 && kind !== "topic ticks")
    .filter(({ kind }, i, all) => !SUPERSEDED_KINDS.includes(kind) || all[i + 1]?.kind !== kind);
}

async function logTargets(folder: string): Promise<Target[]> {
  const disk = await openDisk({ directory: `${folder}/data`, isReadOnly: true });
  const crc = disk.crc32c;
  const limits = DEFAULT_LIMITS;
  const checkpoint = (await readCheckpoint(disk, crc))!;
  const files = await DataFiles.open(disk, limits);
  const world = { disk, crc, limits, clock: new RealClock(), logger: silentLogger, bootId: "" };
  const { logs } = (await recover(checkpoint, files, world)).image;
  await checkpoint.cold.makeWarm(logs.filter(({ cold }) => cold !== undefined));
  await files.close();
  await disk.close();
  // Nothing reads the journal after a clean shutdown.
  return logs.filter(({ id }) => id !== CATALOG_LOG_ID || !checkpoint.image.isClean).flatMap((
    log,
  ) =>
    log.extents.map(({ fileNumber, start, usedBytes }) => (
      {
        kind: kindOfLog(log),
        name: log.name,
        path: `data/${dataFileName(fileNumber)}`,
        start,
        lengthBytes: usedBytes,
      }
    ))
  );
}

function kindOfLog({ id, name }: LogImage): string {
  if (id === CATALOG_LOG_ID) return "journal";
  const segment = parseSegmentLogName(name);
  return segment ? `topic ${segment.partition}` : `log ${name.split("/")[0]}`;
}

function fileTargets(folder: string): Target[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).sort().flatMap(
    (path): Target[] => {
      const { isFile, size } = Deno.lstatSync(`${folder}/${path}`);
      const [top, name, objectKind] = path.split("/");
      const file = { path, start: 0, lengthBytes: size };
      if (!isFile || name === undefined || name.startsWith(".")) return [];
      if (top === "bucket") {
        return [{
          ...file,
          kind: `bucket ${objectKind}`,
        }];
      }
      const whole = { ...file, kind: `file ${name.split(/[-.]/)[0]}` };
      const footer = {
        kind: "footer",
        name: "footer",
        path,
        start: size - FILE_FOOTER_BYTES,
        lengthBytes: FILE_FOOTER_BYTES,
      };
      return whole.kind === "file data" ? [whole, footer] : [whole];
    },
  );
}

/** Applies one random fault to the target in `folder`, and returns its description. */
export function corrupt(
  folder: string,
  { olderFolder, random, target }: { olderFolder: string; target: Target; random: SeededRandom },
): string {
  const { kind, lengthBytes, name, path, start } = target;
  // Most bytes of a data file are unused. The other targets cover those in use.
  const fault = random.pick([
    ...kind === "file data" ? [] : RANGE_FAULTS,
    ...name ? [] : FILE_FAULTS,
  ]);
  const at = start + random.pick([0, random.below(lengthBytes), random.below(lengthBytes)]);
  const olderPath = `${olderFolder}/${path}`;
  const older = existsSync(olderPath) ? Deno.readFileSync(olderPath) : undefined;
  const damage = damageFile(Deno.readFileSync(`${folder}/${path}`), { at, fault, older, random });
  writeDamage(`${folder}/${path}`, damage);
  return `${damage.description} of ${path}${name ? `, where ${name} starts at ${start}` : ""}`;
}

/** Replaces or deletes a file. */
export function writeDamage(path: string, { bytes }: Damage): void {
  if (bytes === null) Deno.removeSync(path);
  else Deno.writeFileSync(path, bytes);
}
