/**
 * The command table of the text protocol, used by the parser (request.ts), the usage texts and the
 * client. The command set is frozen: new features go into the Kafka protocol and the HTTP API.
 *
 * @module
 */

/** The user name with which a node accepts a token in place of a password. */
export const TOKEN_USER = "@token";

/** The argument syntax of a command. */
export interface CommandSyntax {
  /** Usage text for the arguments. Empty if there are none. */
  readonly usage: string;
  /** Whether the first argument is a topic, or a partition such as `logs/3`. */
  readonly hasTopic: boolean;
  /** Whether partition names are disallowed, because the command applies to the entire topic. */
  readonly isWholeTopic?: boolean;
  /**
   * Type of the remaining argument: raw bytes, or words with trailing whitespace ignored. Absent if
   * there is none.
   */
  readonly rest?: "bytes" | "words";
  /**
   * Name of the remaining argument, for the error if it is missing. Absent if the argument is
   * optional.
   */
  readonly missing?: string;
}

const NO_ARGUMENTS = { usage: "", hasTopic: false } as const;
const TOPIC = { usage: "<topic>", hasTopic: true } as const;
const SYNTAX_BY_COMMAND = {
  REGISTER: {
    usage: "<topic> [partitions=N] [SETTING=VALUE …]",
    hasTopic: true,
    isWholeTopic: true,
    rest: "words",
  },
  PUT: { usage: "<topic> <payload>", hasTopic: true, rest: "bytes", missing: "payload" },
  GET: TOPIC,
  STATE: TOPIC,
  METRICS: NO_ARGUMENTS,
  AUTH: { usage: "[<user>] <password>", hasTopic: false, rest: "bytes" },
  PING: NO_ARGUMENTS,
} as const satisfies Record<string, CommandSyntax>;

/** A command name, as sent on the wire. */
export type Command = keyof typeof SYNTAX_BY_COMMAND;
/** The argument syntax of each command. */
export const COMMANDS: Readonly<Record<Command, CommandSyntax>> = SYNTAX_BY_COMMAND;
/** All command names, with the most frequent first. */
export const COMMAND_NAMES: readonly Command[] = Object.keys(SYNTAX_BY_COMMAND) as Command[];

/** Returns the usage text of a command, including its arguments. */
export function usageOf(command: Command): string {
  return `${command} ${COMMANDS[command].usage}`.trimEnd();
}

/** Returns whether the frame content `bytes[start, end)` starts with `word`. */
export function startsWith(
  bytes: Uint8Array,
  start: number,
  end: number,
  word: Uint8Array,
): boolean {
  if (end - start < word.length) return false;
  for (let i = 0; i < word.length; i++) {
    if (bytes[start + i] !== word[i]) return false;
  }
  return true;
}
