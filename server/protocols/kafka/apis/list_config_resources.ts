/**
 * ListConfigResources (KIP-1142): lists the resources that have settings, including groups that
 * have only settings.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";
import { RESOURCE } from "./describe_configs.ts";

/** The resource type of client metrics subscriptions, which Walrus doesn't have. */
const CLIENT_METRICS = 16;

/** Version 0 lists only client metrics. 1: any resource types, where an empty list selects all. */
export const ListConfigResources = api({
  key: 74,
  versions: [0, 1],
  flexible: 0,
  request: { resourceTypes: { type: ["int8"], since: 1, default: [] } },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: "int16",
    configResources: [{
      resourceName: "string",
      resourceType: { type: "int8", since: 1, default: CLIENT_METRICS },
    }],
  },
}, ({ resourceTypes }, { broker, listener, version }) =>
  outcomeOf(async () => {
    const list = async (resourceType: number, names: () => string[] | Promise<string[]>) => {
      const isRequested = resourceTypes.length > 0
        ? resourceTypes.includes(resourceType)
        : version > 0;
      return isRequested
        ? (await names()).map((resourceName) => ({ resourceName, resourceType }))
        : [];
    };
    const all = await Promise.all([
      list(RESOURCE.topic, () => broker.describeTopics().map(({ name }) => name)),
      list(RESOURCE.broker, () => broker.describeCluster(listener).nodes.map(({ id }) => `${id}`)),
      list(RESOURCE.group, () => broker.queues.configured()),
    ]);
    return { configResources: all.flat() };
  }));
