/**
 * An OpenID provider. Importing it requires the lock file of `mod.ts`.
 *
 * @module
 */

export { default } from "npm:oidc-provider@9.16.1";
