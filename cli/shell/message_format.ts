/**
 * The flags that select how messages are printed. `cli/messages/printer.ts` implements the formats.
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";

/** The flags `--raw`, `--null`, `--json`, `--hex` and `--format`. At most one is set. */
export interface FormatFlags {
  raw?: boolean;
  json?: boolean;
  hex?: boolean;
  null?: boolean;
  format?: Template;
}

/** A placeholder of `--format`. The letters are those of kcat. */
export type Placeholder = "s" | "k" | "p" | "o" | "T" | "h";
/** A parsed `--format`: literal text and placeholders. */
export type Template = readonly (Uint8Array | Placeholder)[];

const ESCAPES: Readonly<Record<string, string>> = {
  "%%": "%",
  "\\n": "\n",
  "\\t": "\t",
  "\\\\": "\\",
};
const PLACEHOLDER_HELP =
  "%s value, %k key, %p partition, %o offset, %T timestamp, %h headers, %% percent sign, \\t tab, \\n newline";

/** Creates the `--format` option, for commands whose messages have all fields. */
export function templateOption(): Option {
  return new Option("--format <template>", `print ${PLACEHOLDER_HELP}`)
    .argParser(parseTemplate).conflicts(["raw", "json", "hex", "null"]);
}

function parseTemplate(text: string): Template {
  return (text.match(/[%\\].?|[^%\\]+/g) ?? []).map((token) => {
    if (/^%[skpoTh]$/.test(token)) return token[1] as Placeholder;
    const literal = /^[%\\]/.test(token) ? ESCAPES[token] : token;
    if (literal !== undefined) return new TextEncoder().encode(literal);
    throw new InvalidArgumentError(`Unknown placeholder ${token}. Expected ${PLACEHOLDER_HELP}.`);
  });
}

/** Adds the format flags to a command. */
export function addFormatFlags<Target extends Command>(command: Target): Target {
  return command
    .addOption(new Option("--raw", "print raw values, with no delimiter"))
    .addOption(new Option("--json", "print one JSON object per line").conflicts("raw"))
    .addOption(new Option("--hex", "print a hex dump").conflicts(["raw", "json"]))
    .addOption(
      new Option("-0, --null", "terminate each message with a NUL byte")
        .conflicts(["raw", "json", "hex"]),
    );
}
