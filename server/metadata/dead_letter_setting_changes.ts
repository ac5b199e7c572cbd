/**
 * Records who has chosen the settings that decide where the messages of a queue are copied to. Pure.
 *
 * Settings belong to a queue's name, so they also apply to topics that get such a queue later. The rights of their
 * chooser are therefore checked for each dead letter (`queues/dead_letter_authorization.ts`).
 *
 * @module
 */

/** The setting that names the topic for dead letters. */
export const DEAD_LETTER_TOPIC_SETTING = "errors.deadletterqueue.topic.name";
/** The setting that says whether a dead letter has the content of its message. */
export const DEAD_LETTER_COPY_SETTING = "errors.deadletterqueue.copy.record.enable";
/** The settings whose chooser is recorded. */
export const DEAD_LETTER_SETTINGS: readonly string[] = [
  DEAD_LETTER_TOPIC_SETTING,
  DEAD_LETTER_COPY_SETTING,
];

/** The last change of one of {@link DEAD_LETTER_SETTINGS}. */
export interface DeadLetterSettingChange {
  readonly setting: string;
  /** `null`: the cluster's owner, whose access doesn't depend on granted rights. */
  readonly user: string | null;
  /** Whether another user has chosen this setting before. */
  readonly isOverride: boolean;
}

/**
 * Returns the choices after a user has set a setting, or has reset it to its default.
 *
 * ⛔ A reset is a choice, too, unless it only undoes the user's own. Otherwise a user could remove an administrator's
 * `errors.deadletterqueue.copy.record.enable=false`, and no check would apply.
 */
export function withChoice(
  choices: readonly DeadLetterSettingChange[],
  { isReset, setting, user }: { setting: string; user: string | null; isReset: boolean },
): DeadLetterSettingChange[] {
  const last = choices.find((choice) => choice.setting === setting);
  const others = choices.filter((choice) => choice !== last);
  const isOverride = user !== null && last !== undefined && (last.isOverride || last.user !== user);
  return isReset && !isOverride ? others : [...others, { setting, user, isOverride }];
}
