/**
 * The login page.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { apiPath, asRequestError, request } from "../api/mod.ts";
import { Field, Input, Notice } from "../ui/mod.ts";
import { Logo } from "./logo.tsx";

/** Prompts for a user name and password, and creates a session. */
export function LoginPage({ onLoggedIn }: { onLoggedIn: () => void }): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [problem, setProblem] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const logIn = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await request(apiPath(["session"]), { method: "POST", body: { name, password } });
      onLoggedIn();
    } catch (error) {
      setProblem(asRequestError(error).message);
      setBusy(false);
    }
  };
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
