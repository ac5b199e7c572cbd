/**
 * The call table of mirrors.
 *
 * @module
 */

import { type CallTable, FREE, onCluster, textOf } from "../../calls/mod.ts";
import type { Mirrors } from "./mirror_api.ts";

/**
 * ⛔ Only superusers manage mirrors. A mirror reads files of the nodes, and connects to any address.
 */
const needs = onCluster("alter");

/** The call table of mirrors. */
export const MIRROR_CALLS: CallTable<Mirrors> = {
  plan: { needs, audit: (spec) => ["plan mirror", spec.name, textOf(spec)] },
  start: { needs, audit: (spec) => ["start mirror", spec.name, textOf(spec)] },
  list: { needs, cost: FREE },
  pause: { needs, audit: (name) => ["pause mirror", name] },
  resume: { needs, audit: (name) => ["resume mirror", name] },
  skip: { needs, audit: (name, topics) => ["skip mirrored records", name, topics?.join(" ")] },
  promote: {
    needs,
    audit({ allowsHiddenGroups, isForced, name, topics }) {
      const hidden = allowsHiddenGroups && { allowsHiddenGroups };
      return [
        "promote topics",
        name,
        textOf({ topics: topics?.join() ?? "all", isForced, ...hidden }),
      ];
    },
  },
  recopy: { needs, audit: (name, topics) => ["recopy topics", name, topics.join(" ")] },
  remove: { needs, audit: (name, topics) => ["remove mirror", name, textOf({ topics })] },
};
