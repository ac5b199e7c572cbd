/**
 * FindCoordinator: returns the node that coordinates groups and transactions.
 *
 * @module
 */

import { GroupError } from "../../../features/groups/mod.ts";
import { api, type Call, ERROR_CODES, optional, outcomeOf } from "./api.ts";

/** Values of `keyType`. */
const GROUP = 0;
const TRANSACTION = 1;

/** Version 1: key type and throttle time. 4: multiple keys. */
export const FindCoordinator = api({
  key: 10,
  versions: [0, 4],
  flexible: 3,
  isQuotaExempt: true,
  request: {
    key: { type: "string", until: 3, default: "" },
    keyType: { type: "int8", since: 1, default: 0 },
    coordinatorKeys: { type: ["string"], since: 4, default: [] },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 1, default: 0 },
    errorCode: { type: "int16", until: 3, default: 0 },
    errorMessage: { type: "string", since: 1, until: 3, nullable: 1, default: "" },
    nodeId: { type: "int32", until: 3, default: 0 },
    host: { type: "string", until: 3, default: "" },
    port: { type: "int32", until: 3, default: 0 },
    coordinators: optional([{
      key: "string",
      nodeId: "int32",
      host: "string",
      port: "int32",
      errorCode: "int16",
      errorMessage: { type: "string", nullable: 4 },
    }], { since: 4 }),
  },
}, async ({ coordinatorKeys, key, keyType }, call) => {
  const coordinator = await findNode(keyType, call);
  if (call.version < 4 && key === "" && coordinator.errorCode === ERROR_CODES.NONE) {
    return {
      ...coordinator,
      errorCode: ERROR_CODES[keyType === GROUP ? "INVALID_GROUP_ID" : "INVALID_REQUEST"],
    };
  }
  return { ...coordinator, coordinators: coordinatorKeys.map((key) => ({ key, ...coordinator })) };
});

async function findNode(keyType: number, { broker, listener }: Call) {
  const noNode = { nodeId: -1, host: "", port: -1 };
  if (keyType !== GROUP && keyType !== TRANSACTION) {
    const errorMessage = `unsupported coordinator key type ${keyType}`;
    return { ...noNode, errorCode: ERROR_CODES.INVALID_REQUEST, errorMessage };
  }
  const found = await outcomeOf(async () => {
    const nodeId = await broker.groups.coordinator();
    const node = broker.describeCluster(listener).nodes.find(({ id }) => id === nodeId);
    if (node !== undefined) return { nodeId, host: node.host, port: node.port };
    throw new GroupError("unavailable", `coordinator ${nodeId} is not in the local metadata yet`);
  }, "anyNode");
  return { ...noNode, ...found };
}
