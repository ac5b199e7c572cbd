/**
 * Builds the two npm packages: the library (the client and the embedded log), and the server for
 * `npx`. They are separate, so that the library does not install Deno. `files/` has the scripts
 * that the packages contain, and `git/` the entry points of an install from Git.
 *
 * @module
 */

export {
  buildLibraryPackage,
  buildNpmPackages,
  LIBRARY_PACKAGE,
  SERVER_PACKAGE,
} from "./packages.ts";
