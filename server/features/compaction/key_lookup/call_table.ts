/**
 * The call table of key lookups.
 *
 * @module
 */

import { type Acls, type CallTable, FREE } from "../../../calls/mod.ts";
import type { Owned } from "../../../common/mod.ts";
import type { TableApi } from "./tables.ts";

/** The call table of key lookups. */
export const TABLE_CALLS: CallTable<TableApi> = {
  newest: {
    run: async ({ acls, api }, name, key, how) =>
      await api.newest(name, key, asReader(acls, name, { ...how })),
    cost: FREE,
  },
  changed: {
    run: async ({ acls, api }, name, key, how) =>
      await api.changed(name, key, asReader(acls, name, how)),
    cost: FREE,
  },
  page: {
    run: async ({ acls, api }, name, how) => await api.page(name, asReader(acls, name, how)),
    cost: FREE,
  },
  // The result only selects the partitions for tombstones, and is not sent to the client.
  partitionsWith: {
    async run({ acls, api }, name, keys, how) {
      acls.topic("write", name);
      return await api.partitionsWith(name, keys, acls.owned({ ...how }));
    },
    cost: FREE,
  },
};

function asReader<Options>(acls: Acls, topic: string, options: Options): Options & Owned {
  acls.topic("read", topic);
  return acls.owned(options);
}
