/**
 * Exit codes, and one-line formatting of errors.
 *
 * @module
 */

import { CommanderError } from "commander";
import { ClientError, OutcomeUnknownError } from "../../client/common/errors.ts";
import { DiskError, errorMessage, NetworkError, printableText } from "../../world/mod.ts";

/** Exit codes of all commands. They are documented, and scripts depend on them. */
export const EXIT = {
  ok: 0,
  /** The node, the connection or the disk reported an error. */
  failure: 1,
  /** The command line is invalid. No action was taken. */
  usage: 2,
  /** No messages are available. */
  empty: 3,
  /** The response was lost, so the command may or may not have taken effect. */
  unknown: 4,
  /** The reader of the output has exited. Shells report a death by SIGPIPE with this code. */
  brokenPipe: 141,
} as const;

/** The command line is invalid in a way that the parser doesn't detect. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/** A command failed. The message is self-contained and is printed without a stack trace. */
export class FailureError extends Error {
  override readonly name = "FailureError";
}

/** A failure whose remedy has several steps. They are printed below the message, one per line. */
export class FailureWithStepsError extends FailureError {
  constructor(message: string, readonly steps: readonly string[], options?: ErrorOptions) {
    super(message, options);
  }
}

/** Error classes whose messages are written for users. */
const USER_ERRORS = [ClientError, DiskError, FailureError, NetworkError, UsageError];
/** More such classes, listed by name because not every command loads their modules. */
const USER_ERROR_NAMES: ReadonlySet<string> = new Set([
  "CorruptionError",
  "DiskFullError",
  "DirectoryRejectedError",
  "ForeignDirectoryError",
  "LogClosedError",
  "MissingFileError",
  "RaftLogCorruptError",
  "RejectedError",
  "RestoreError",
  "StoreFailedError",
  "UnavailableError",
  "UnstableDiskError",
]);

/**
 * The text protocol's and HTTP's errors for an unauthenticated client. The CLI replaces them with
 * `LOGIN_HINT`.
 */
const LOGIN_NEEDED =
  /password required: send AUTH <password> first|authentication required: use curl -u NAME:PASSWORD/g;
const LOGIN_HINT =
  "authentication required: specify --user <name> and --password-file <path> (omit --user for the cluster password), or --token-file <path>, or --client-cert <path>, or run walrus cli login";

/** CLI-specific advice, appended to a client error whose message contains the given text. */
const HINTS: readonly (readonly [words: string, hint: string])[] = [
  ["client certificate is required", " Specify --client-cert <path> and --client-key <path>."],
  ["does not use TLS", " To connect without TLS, omit --tls-ca and unset WALRUS_TLS_CA."],
  [
    "during the TLS handshake",
    " If the node doesn't use TLS, omit --tls-ca and unset WALRUS_TLS_CA.",
  ],
  [
    "connection refused",
    " Start a node (for example with walrus serve), or specify another node with --addr.",
  ],
];

/**
 * Returns the operating system's text for a file error, without the call details that the runtime
 * appends.
 */
export function systemReason(error: unknown): string {
  return errorMessage(error).split(" (os error ")[0]!;
}

/** Returns the exit code for an error that a command threw. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  if (error instanceof UsageError) return EXIT.usage;
  const isUnknown = error instanceof OutcomeUnknownError ||
    (error instanceof FailureError && error.cause instanceof OutcomeUnknownError);
  return isUnknown ? EXIT.unknown : EXIT.failure;
}

/**
 * Formats an error as one line for stderr, followed by the steps of its remedy, if any.
 * Only internal errors include a stack trace, and only with `withStack`.
 * Unprintable characters are escaped, because the text may come from a server.
 */
export function describeError(error: unknown, options: { withStack: boolean }): string {
  return textOf(error, options).split("\n").map(printableText).join("\n");
}

function textOf(error: unknown, options: { withStack: boolean }): string {
  if (!(error instanceof Error)) return `internal error: ${String(error)}`;
  const line = error.message.replace(/\s*[\r\n]+\s*/g, " ").replaceAll(LOGIN_NEEDED, LOGIN_HINT)
    .replace(/client\.createTopic\("(.+?)"\)/, '"walrus cli topics create $1"')
    // With `--data-dir`, the client knows only the placeholder `OWNER_SOCKET_ADDRESS`.
    .replaceAll(/\blocalhost:0\b/g, "owner.sock");
  if (error instanceof FailureWithStepsError) return [line, ...error.steps].join("\n");
  const isUserError = USER_ERRORS.some((type) => error instanceof type) ||
    USER_ERROR_NAMES.has(error.name);
  if (isUserError) {
    const hint = error instanceof ClientError && HINTS.find(([words]) => line.includes(words));
    return hint ? line + hint[1] : line;
  }
  if (options.withStack) return `internal error: ${error.stack ?? line}`;
  return `internal error: ${error.name}: ${line} (WALRUS_LOG_LEVEL=debug shows the stack trace)`;
}
