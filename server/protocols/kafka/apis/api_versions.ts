/**
 * ApiVersions: lists the supported APIs and their versions. It is a client's first request.
 *
 * @module
 */

import { api, ERROR_CODES, optional } from "./api.ts";

const FEATURES = [
  // Enables the KIP-890 transaction protocol in clients that support it.
  { name: "transaction.version", level: 2 },
  // Share groups with dead-letter queues (KIP-1191).
  { name: "share.version", level: 2 },
];

/** Version 1: throttle time. 3: client software name, and features. */
export const ApiVersions = api({
  key: 18,
  versions: [0, 4],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    clientSoftwareName: { type: "string", since: 3, default: "" },
    clientSoftwareVersion: { type: "string", since: 3, default: "" },
  },
  response: {
    errorCode: "int16",
    apiKeys: [{ apiKey: "int16", minVersion: "int16", maxVersion: "int16" }],
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    supportedFeatures: optional([{ name: "string", minVersion: "int16", maxVersion: "int16" }], {
      since: 3,
      tag: 0,
    }),
    finalizedFeaturesEpoch: { type: "int64", since: 3, tag: 1, default: -1 },
    finalizedFeatures: optional([{
      name: "string",
      maxVersionLevel: "int16",
      minVersionLevel: "int16",
    }], { since: 3, tag: 2 }),
  },
}, (_request, { clock, connection, supportedApis }) => {
  if (connection.negotiatedMs === -Infinity) connection.negotiatedMs = clock.nowMs();
  return {
    errorCode: ERROR_CODES.NONE,
    apiKeys: supportedApis,
    // Version 3 clients fail if a range starts at 0.
    supportedFeatures: FEATURES.map(({ level, name }) => ({
      name,
      minVersion: 1,
      maxVersion: level,
    })),
    // Clients ignore features without an epoch.
    finalizedFeaturesEpoch: 0,
    finalizedFeatures: FEATURES.map(({ level, name }) => ({
      name,
      minVersionLevel: level,
      maxVersionLevel: level,
    })),
  };
});
