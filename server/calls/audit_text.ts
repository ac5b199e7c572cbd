/**
 * Formats the details of a line in the audit log.
 *
 * @module
 */

/** Formats the partition count and the settings of a new topic. */
export function specText(
  spec: { partitions?: number | null; settings?: object } | undefined,
): string | undefined {
  return textOf({ partitions: spec?.partitions, ...spec?.settings });
}

/** Formats changes of settings. */
export function changesText(changes: Readonly<Record<string, string | null>>): string {
  return Object.entries(changes).map(([name, value]) => `${name}=${value ?? "default"}`).join(" ");
}

/** Formats settings as `name=value`, omitting those that use the default. */
export function textOf(settings: object): string | undefined {
  const texts = Object.entries(settings).flatMap(([name, value]) => {
    if (value === null || value === undefined) return [];
    return typeof value === "object" ? textOf(value) ?? [] : `${name}=${value}`;
  });
  return texts.length === 0 ? undefined : texts.join(" ");
}
