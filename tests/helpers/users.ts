/**
 * Changes users as an administrator, by HTTP.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import type { AclBinding, User, UserPage } from "../../server/protocols/http/api.ts";

/** What tests do with users. */
export interface TestUsers {
  list(): Promise<readonly User[]>;
  setPassword(name: string, password: string): Promise<unknown>;
  grant(name: string, rights: readonly AclBinding[]): Promise<unknown>;
  revoke(name: string, rights: readonly AclBinding[]): Promise<unknown>;
}

/** Makes the calls for a client that is an administrator. */
export function usersBy(client: WalrusClient): TestUsers {
  return {
    list: async () => (await client.http<UserPage>("GET /v1/users")).users,
    setPassword: (name, password) => client.http(`PUT /v1/users/${name}`, { password }),
    grant: (name, add) => client.http(`POST /v1/users/${name}/rights`, { add }),
    revoke: (name, remove) => client.http(`POST /v1/users/${name}/rights`, { remove }),
  };
}
