/**
 * The one number that a release raises to change a format. See docs/internals/upgrades.md.
 *
 * @module
 */

/** The newest metadata version that this build supports. It also reads and writes all earlier ones. */
export const METADATA_FORMAT = 3;
