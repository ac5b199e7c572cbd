/**
 * The forms of the executable, and the flag that selects one.
 *
 * @module
 */

import { Command, Option } from "commander";

const FORMS = ["compiled", "launcher"] as const;
/** `compiled` is the output of `deno compile`. `launcher` is self-extracting. */
export type Form = typeof FORMS[number];

/** Parses the command line of a build task. Exits after a usage error or `--help`. */
export function requestedForm(task: string): Form | undefined {
  // The variable reaches the builds that the nightly run starts.
  const option = new Option("--form <form>", "build with deno compile, or with the launcher")
    .choices(FORMS).env("EXECUTABLE_FORM");
  return new Command(`deno task ${task}`).addOption(option).parse(Deno.args, { from: "user" })
    .opts<{ form?: Form }>().form;
}
