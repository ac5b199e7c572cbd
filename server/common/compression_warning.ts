/**
 * The warning about `compression.type`, which the CLI and the console share.
 *
 * @module
 */

/** Returns the warning for a topic's `compression.type`, or `null` if it needs none. */
export function compressionWarningOf(codec: string | null | undefined): string | null {
  if (!codec || codec === "producer") return null;
  const advice = codec === "uncompressed"
    ? "Disable compression in the producers."
    : `Producers must compress: set compression.type=${codec} in each of them.`;
  return `The topic's compression.type has no effect, because nodes store batches as they arrive. ${advice}`;
}
