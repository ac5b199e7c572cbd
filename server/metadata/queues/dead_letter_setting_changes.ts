/**
 * Tracks which user last changed a queue's dead-letter settings. No I/O.
 *
 * Settings are keyed by queue name, so they also apply to queues that are created later on other
 * topics. One check at the time of the change would miss those. The ACLs of that user are therefore
 * checked whenever a dead letter is written (see `features/queues/dead_letter_authorization.ts`).
 *
 * @module
 */

/** The setting that selects the dead-letter topic. */
export const DEAD_LETTER_TOPIC_SETTING = "errors.deadletterqueue.topic.name";
/** The setting that controls whether a dead letter includes the content of the original message. */
export const DEAD_LETTER_COPY_SETTING = "errors.deadletterqueue.copy.record.enable";
/** The settings whose changes are attributed to a user. */
export const DEAD_LETTER_SETTINGS: readonly string[] = [
  DEAD_LETTER_TOPIC_SETTING,
  DEAD_LETTER_COPY_SETTING,
];

/** The last change of one of {@link DEAD_LETTER_SETTINGS}. */
export interface DeadLetterSettingChange {
  readonly setting: string;
  /**
   * The user who made the change, or `null` for the cluster's owner, who is not subject to ACLs.
   */
  readonly user: string | null;
  /** Whether the change overrides an earlier change by another user. */
  readonly isOverride: boolean;
}

/**
 * Records which user has set or reset one of a queue's dead-letter settings, and returns the
 * updated list. Each dead letter is authorized with the ACLs of the recorded users.
 *
 * ⛔ A reset to the default is recorded too if it overrides another user's choice. Otherwise a user
 * could remove a superuser's `errors.deadletterqueue.copy.record.enable=false`, and messages would
 * be copied without any check of that user's rights.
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
