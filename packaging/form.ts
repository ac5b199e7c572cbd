/**
 * The forms of the executable, and the flag and the variable that select one.
 *
 * @module
 */

import { Command, Option } from "commander";
import { BuildError } from "./tools.ts";

const FORMS = ["compiled", "launcher"] as const;
/** `compiled` is the output of `deno compile`. `launcher` is self-extracting. */
export type Form = typeof FORMS[number];

/**
 * Returns the form that the variable `EXECUTABLE_FORM` selects, if it is set. It applies to each
 * build that requests no form itself, including those of tests.
 * @throws {BuildError} if the variable has another value.
 */
export function configuredForm(): Form | undefined {
  const value = Deno.env.get("EXECUTABLE_FORM");
  if (!value) return undefined;
  const form = FORMS.find((each) => each === value);
  if (form !== undefined) return form;
  throw new BuildError(`EXECUTABLE_FORM is "${value}". Set it to ${FORMS.join(" or ")}.`);
}

/**
 * Returns the `--form` of a build task, or else {@link configuredForm}. Exits after a usage error
 * or `--help`.
 */
export function requestedForm(task: string): Form | undefined {
  const option = new Option("--form <form>", "build with deno compile, or with the launcher")
    .choices(FORMS);
  return new Command(`deno task ${task}`).addOption(option).parse(Deno.args, { from: "user" })
    .opts<{ form?: Form }>().form ?? configuredForm();
}
