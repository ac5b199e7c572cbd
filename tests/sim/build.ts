/**
 * The code that a simulated machine runs. Other builds are loaded from their own source trees, and
 * share no module with the working tree.
 *
 * @module
 */

import { pathToFileURL } from "node:url";
import * as backup from "../../server/features/backup/mod.ts";
import * as metadata from "../../server/metadata/mod.ts";
import * as server from "../../server/mod.ts";
import * as storage from "../../storage/mod.ts";
import * as world from "../../world/mod.ts";
import { exportLastRelease, writeNextBuild } from "../compatibility/builds.ts";

/** The modules of one source tree. */
export interface Build {
  /** The node reports this as its version. */
  readonly name: string;
  readonly backup: typeof backup;
  readonly metadata: typeof metadata;
  readonly server: typeof server;
  readonly storage: typeof storage;
  readonly world: typeof world;
}

/** The two sides of an upgrade. One of them is the working tree. */
export interface BuildPair {
  readonly older: Build;
  readonly newer: Build;
}

/** The working tree. */
export const CURRENT_BUILD: Build = { name: "simulated", backup, metadata, server, storage, world };

/** The errors that the simulated disk, network and bucket throw. */
const WORLD_ERRORS = ["DiskError", "NetworkError", "ObjectStoreError"] as const;

/** Returns the builds that a scenario mixes, or `null` if it runs only the working tree. */
export async function buildsOf(scenario: string | null | undefined): Promise<BuildPair | null> {
  switch (scenario) {
    case "lastRelease":
      return { older: await loadBuild(scenario, exportLastRelease()), newer: CURRENT_BUILD };
    case "nextBuild":
      return { older: CURRENT_BUILD, newer: await loadBuild(scenario, writeNextBuild()) };
    default:
      return null;
  }
}

/** Loads the modules of the source tree at `root`. The node reports `name` as its version. */
export async function loadBuild(name: string, root: string): Promise<Build> {
  const load = (directory: string) => import(pathToFileURL(`${root}/${directory}/mod.ts`).href);
  const build: Build = {
    name,
    server: await load("server"),
    backup: await load("server/features/backup"),
    metadata: await load("server/metadata"),
    storage: await load("storage"),
    world: await load("world"),
  };
  // Simulations listen only to the assertions of the working tree.
  build.world.onBrokenInvariant(({ stack }) => {
    Promise.try(() => world.assert(false, `in the build ${name}: ${stack}`)).catch(() => {});
  });
  // The simulated world throws the working tree's classes. The build must recognize them, or it
  // would not handle a full disk or a refused connection.
  for (const error of WORLD_ERRORS) {
    const own = build.world[error];
    Object.defineProperty(own, Symbol.hasInstance, {
      configurable: true,
      value(this: unknown, value: unknown) {
        return Function.prototype[Symbol.hasInstance].call(this, value) ||
          (this === own && value instanceof world[error]);
      },
    });
  }
  return build;
}
