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

/** Prompts for a user name and password, and creates a session. */
export function LoginPage({ onLoggedIn }: { onLoggedIn: () => void }): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const { isBusy, problem, run: logIn } = useAction(async (event: Event) => {
    event.preventDefault();
    await request(apiPath(["session"]), { method: "POST", body: { name, password } });
    onLoggedIn();
  });
  return (
    <main id="main" class="login">
      <form onSubmit={logIn}>
        <Logo />
        <h1>Log in to Walrus</h1>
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
        <button type="submit" class="primary" disabled={isBusy}>Log in</button>
      </form>
    </main>
  );
}
