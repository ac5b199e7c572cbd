/**
 * `walrus serve` with bucket garbage collection every few seconds instead of daily. The interval
 * has no setting.
 *
 * @module
 */

import { start } from "../../cli/mod.ts";
import { BUCKET_BOUNDS } from "../../server/features/backup/backup.ts";

Object.assign(BUCKET_BOUNDS, { cycleMsMax: 5000, sweepEveryMs: 2000 });

Deno.exit(await start(Deno.args));
