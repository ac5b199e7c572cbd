/**
 * Decides which actions the console offers. The node still authorizes each request.
 *
 * @module
 */

import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { isSuperuserAcl, operationsAllowedBy } from "../../server/common/acls.ts";
import type { AclBinding, Session } from "../../server/protocols/http/api.ts";

/**
 * Checks the user's ACLs. Without a name, it checks whether any resource of the type allows the
 * operation.
 */
export type May = (
  operation: AclBinding["operation"],
  resource: AclBinding["resource"],
  name?: string,
) => boolean;

/** Evaluates ACLs. A test compares the results with the node's `UserAcls`. */
export function mayOf(acls: readonly AclBinding[]): May {
  return (operation, resource, name) =>
    acls.some((acl) => {
      if (isSuperuserAcl(acl)) return true;
      if (acl.resource === "cluster" && resource === "topic") {
        return operation === "create" && acl.operation === "create";
      }
      const isMatch = name === undefined || name === acl.name ||
        (acl.name.endsWith("*") && name.startsWith(acl.name.slice(0, -1)));
      return acl.resource === resource && isMatch && operationsAllowedBy(acl).includes(operation);
    });
}

/** Whether the user may see and change a queue's messages, as a worker does. */
export function mayWork(may: May, { name, topic }: { name: string; topic: string }): boolean {
  return may("read", "group", name) && may("read", "topic", topic);
}

/** The current user, or `null` if the node has not responded. */
export const SessionContext = createContext<Session | null>(null);

/** Returns the check for the current user. */
export function useMay(): May {
  return mayOf(useContext(SessionContext)?.acls ?? []);
}
