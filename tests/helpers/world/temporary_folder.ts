/**
 * Temporary directories for tests.
 *
 * @module
 */

/** Calls `work` with a new temporary directory, and deletes it afterwards. */
export async function inFolder<T>(work: (folder: string) => T | Promise<T>): Promise<T> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-test-" });
  try {
    return await work(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}
