/**
 * ApiVersions: says which APIs there are in which versions. Clients ask it first.
 *
 * @module
 */

import { api, ERROR_CODES, optional } from "./api.ts";

const FEATURES = [
  // Clients that know the new protocol (KIP-890) use it.
  { name: "transaction.version", level: 2 },
  // Share groups with dead letters (KIP-1191).
  { name: "share.version", level: 2 },
];

/** Version 1: throttle time. 3: the client's library, and features. */
export const apiVersions = api({
  key: 18,
  versions: [0, 4],
  flexible: 3,
  isNeverDelayed: true,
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
}, ({ clientSoftwareName }, { served, setLibrary }) => {
  setLibrary(clientSoftwareName);
  return {
    errorCode: ERROR_CODES.NONE,
    apiKeys: served,
    // Clients that ask in version 3 fail if a range begins at 0.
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
