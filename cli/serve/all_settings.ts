/**
 * Lists the settings of all scopes, for the man page and the configuration reference.
 *
 * @module
 */

import { NODE_SETTINGS, type Setting, variableOf } from "../../server/common/mod.ts";
import { CLUSTER_SETTINGS, TOPIC_SETTINGS } from "../../server/metadata/mod.ts";
import { GROUP_SETTINGS } from "../../server/features/queues/mod.ts";
import { PROCESS_SETTINGS } from "./process_settings.ts";
import { LOGIN_SETTINGS } from "./login_options.ts";
import { REGISTRY_SETTINGS } from "./schema_registry.ts";

/**
 * Returns all settings, ordered by scope. Settings that `walrus serve` reads at startup have a
 * `variable`.
 */
export function allSettings(): (Setting & { readonly variable?: string })[] {
  const dynamic = [TOPIC_SETTINGS, GROUP_SETTINGS].flatMap(Object.values<Setting>);
  const atStart = [
    CLUSTER_SETTINGS,
    NODE_SETTINGS,
    PROCESS_SETTINGS,
    LOGIN_SETTINGS,
    REGISTRY_SETTINGS,
  ].flatMap(
    Object.values<Setting>,
  );
  return [...dynamic, ...atStart.map((row) => ({ ...row, variable: variableOf(row) }))];
}
