/**
 * Manages users over HTTP as a superuser.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import type { AclBinding, User, UserPage } from "../../server/protocols/http/api.ts";

/** The user administration calls that tests need. */
export interface TestUsers {
  list(): Promise<readonly User[]>;
  setPassword(name: string, password: string): Promise<unknown>;
  grant(name: string, acls: readonly AclBinding[]): Promise<unknown>;
  revoke(name: string, acls: readonly AclBinding[]): Promise<unknown>;
}

/** Returns the calls for `client`, which must be a superuser. */
export function usersBy(client: WalrusClient): TestUsers {
  return {
    list: async () => (await client.http<UserPage>("GET /v1/users")).users,
    setPassword: (name, password) => client.http(`PUT /v1/users/${name}`, { password }),
    grant: (name, add) => client.http(`POST /v1/users/${name}/acls`, { add }),
    revoke: (name, remove) => client.http(`POST /v1/users/${name}/acls`, { remove }),
  };
}
