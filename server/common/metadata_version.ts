/**
 * The one number that a release raises to change a format. See docs/internals/metadata.md.
 *
 * @module
 */

/** The newest metadata version that this build supports. It reads all earlier ones. */
export const METADATA_FORMAT = 7;

/**
 * The oldest metadata version that this build runs and writes. A node converts an older cluster to
 * it at startup (`server/node/conversion.ts`).
 */
export const METADATA_FORMAT_MIN = 5;
