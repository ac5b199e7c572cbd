/**
 * The data directory of commands that run without `--data-dir`.
 *
 * @module
 */

/** The default outside the container image. */
export const DATA_DIR_DEFAULT = "./data";

/**
 * The environment variable that the container image sets to the path of its volume. That path is
 * then the default data directory, and a node listens on all addresses. The image sets neither
 * flag's variable, because a node could not tell those defaults from the user's choice.
 */
export const IMAGE_VOLUME_VARIABLE = "WALRUS_IMAGE_VOLUME";

/** Returns the volume in the container image, and `./data` elsewhere. */
export function defaultDataDir(
  environment: (name: string) => string | undefined = (name) => Deno.env.get(name),
): string {
  return environment(IMAGE_VOLUME_VARIABLE) || DATA_DIR_DEFAULT;
}
