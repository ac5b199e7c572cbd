/**
 * Keeps a container from starting with an empty data directory after an upgrade. Images up to 0.4.0
 * chose a different directory in two cases:
 *
 * | Start | Up to 0.4.0 | Now |
 * | ----- | ----------- | --- |
 * | arguments, and no directory | `./data` | the volume |
 * | no arguments, and `WALRUS_DATA_DIR` | the volume | `WALRUS_DATA_DIR` |
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { IDENTITY_FILES } from "../../server/mod.ts";
import { DATA_DIR_DEFAULT, IMAGE_VOLUME_VARIABLE } from "./default_data_dir.ts";
import { FailureError } from "./exit.ts";

/**
 * Validates the data directory of a command that runs in the container image without `--data-dir`.
 * Does nothing outside the image. ⛔ Images up to 0.4.0 had other defaults. If the node's data is
 * still in the old location, this throws, so that the node doesn't start empty.
 *
 * @param variable The value of `WALRUS_DATA_DIR`, if the command uses it.
 * @throws {FailureError} if the user must name the directory.
 */
export function validateImageDataDir(
  variable: string | undefined,
  { volume = Deno.env.get(IMAGE_VOLUME_VARIABLE), former = resolve(DATA_DIR_DEFAULT) }: {
    volume?: string;
    former?: string;
  } = {},
): void {
  if (!volume) return;
  if (variable !== undefined) {
    if (hasNode(variable) || !hasNode(volume)) return;
    throw new FailureError(
      `WALRUS_DATA_DIR is ${variable}, which has no data, but ${volume} has a node's data. ` +
        `To keep that data, set WALRUS_DATA_DIR=${volume}. ` +
        `To start empty, run serve --data-dir ${variable}.`,
    );
  }
  // The container image has no ./data of its own. If an empty one exists, the user has mounted it,
  // probably for the node's data.
  const isUnusedMount = isEmptyDirectory(former) && !hasNode(volume);
  if (!isUnusedMount && !hasNode(former)) return;
  throw new FailureError(
    `${former} ${isUnusedMount ? "is mounted" : "has a node's data"}, but the image's default ` +
      `data directory is ${volume}. To use ${former}, specify --data-dir ${former}` +
      `, or start the node with WALRUS_DATA_DIR=${former}. ` +
      `Otherwise specify --data-dir ${volume}.`,
  );
}

function hasNode(directory: string): boolean {
  return IDENTITY_FILES.some((name) => existsSync(join(directory, name)));
}

function isEmptyDirectory(path: string): boolean {
  try {
    return readdirSync(path).every((name) => name === "lost+found" || name.startsWith("."));
  } catch {
    return false; // No node of this user can have used it.
  }
}
