/**
 * An OpenID provider. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

// deno-lint-ignore no-import-prefix
export { default } from "npm:oidc-provider@9.16.1";
