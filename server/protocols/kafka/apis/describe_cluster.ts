/**
 * DescribeCluster: describes the nodes.
 *
 * @module
 */

import { authorizedOperations } from "./acls.ts";
import { api, ERROR_CODES, NO_ERROR, OPERATIONS_UNKNOWN } from "./api.ts";
import { clusterFields } from "./metadata.ts";

/** The `endpointType` of brokers. */
const BROKERS = 1;

/** Version 1: endpoint type. */
export const DescribeCluster = api({
  key: 60,
  versions: [0, 1],
  flexible: 0,
  request: {
    includeClusterAuthorizedOperations: "bool",
    endpointType: { type: "int8", since: 1, default: 1 },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: "int16",
    errorMessage: { type: "string", nullable: 0, default: null },
    endpointType: { type: "int8", since: 1, default: 1 },
    clusterId: "string",
    controllerId: { type: "int32", default: -1 },
    brokers: [{
      brokerId: "int32",
      host: "string",
      port: "int32",
      rack: { type: "string", nullable: 0, default: null },
    }],
    clusterAuthorizedOperations: { type: "int32", default: OPERATIONS_UNKNOWN },
  },
}, ({ endpointType, includeClusterAuthorizedOperations: isRequested }, call) => {
  if (endpointType !== BROKERS) {
    return {
      errorCode: ERROR_CODES.UNSUPPORTED_ENDPOINT_TYPE,
      errorMessage: "controller endpoints are not supported: request broker endpoints",
      clusterId: "",
      brokers: [],
    };
  }
  const { brokers, ...cluster } = clusterFields(call);
  return {
    ...NO_ERROR,
    ...cluster,
    clusterAuthorizedOperations: authorizedOperations(call, { isRequested, resource: "cluster" }),
    brokers: brokers.map(({ nodeId: brokerId, ...node }) => ({ brokerId, ...node })),
  };
});
