/**
 * The login page.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, request } from "../api/mod.ts";
import { Field, Input, Notice, useAction } from "../ui/mod.ts";
import { Logo } from "./logo.tsx";

const ENDINGS = {
  elsewhere:
    "Your session has ended. It expired, you logged out in another tab, your password was changed, or your user was removed.",
  inThisBrowser:
    "This browser is logged out, but the cluster could not record that. A copy of its cookie works until the session expires, or your password is changed.",
} as const;

/** Leaves for the identity provider, which returns to the current page. */
export function signOn(url: string): void {
  location.assign(`${url}?${new URLSearchParams({ page: location.hash })}`);
}

/**
 * Prompts for a user name and password, and creates a session. It also offers single sign-on, if
 * the node has that.
 */
export function LoginPage(
  { ending, isOptional, onDone, signOnUrl }: {
    /** How the last session has ended, unless by a regular logout in this tab. */
    ending: keyof typeof ENDINGS | null;
    /** Whether anonymous users have some access. */
    isOptional: boolean;
    onDone: () => void;
    signOnUrl: string | null;
  },
): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const { isBusy, problem, run: logIn } = useAction<Event>(async () => {
    await request(apiPath(["session"]), { method: "POST", body: { name, password } });
    onDone();
  });
  return (
    <main id="main" class="login">
      <form onSubmit={logIn}>
        <Logo />
        <h1>Log in to Walrus</h1>
        {ending !== null && (
          <Notice isWarning={ending === "inThisBrowser"}>{ENDINGS[ending]}</Notice>
        )}
        {signOnUrl !== null && (
          <button
            type="button"
            class="primary"
            onClick={() => signOn(signOnUrl)}
          >
            Continue with single sign-on
          </button>
        )}
        <Field label="User" hint="Leave empty to log in with the cluster password.">
          <Input
            name="username"
            autocomplete="username"
            autocapitalize="none"
            autofocus
            value={name}
            onText={setName}
          />
        </Field>
        <Field label="Password">
          <Input
            type="password"
            name="password"
            autocomplete="current-password"
            required
            value={password}
            onText={setPassword}
          />
        </Field>
        {problem !== null && <Notice isWarning>{problem}</Notice>}
        <button type="submit" class={signOnUrl === null ? "primary" : undefined} disabled={isBusy}>
          Log in
        </button>
        {isOptional && <button type="button" onClick={onDone}>Continue without a login</button>}
      </form>
    </main>
  );
}
