/**
 * The two pages of single sign-on (auth/oidc/sign_on.ts). Their URLs are in the same directory as
 * `/v1/session`. A browser limits a cookie without `Path` to that directory, so all three share
 * their cookies, even if a proxy adds a path prefix.
 *
 * @module
 */

import type { Context } from "hono";
import { getCookie } from "hono/cookie";
import { html } from "hono/html";
import { SIGN_ON_CALLBACK_PATH } from "../../../common/mod.ts";
import { sessionCookie } from "../common/logins.ts";
import { problemOf } from "../common/problems.ts";
import { type App, type AppEnv, newApp } from "../common/routes.ts";

/**
 * Prefix of the cookie that holds a sign-on in progress (a *flow*). The name ends with the flow's
 * OAuth `state` parameter, so that several browser tabs can sign on at the same time.
 */
const FLOW_COOKIE = "walrus-sign-on-";
/** It outlasts the flow, and removes the cookie of an abandoned one. */
const FLOW_COOKIE_SECONDS = 900;
/**
 * Maximum total length of the flows' cookies. Proxies limit a header to 8 KiB, and it also has the
 * session.
 */
const FLOWS_CHARS_MAX = 4000;
/**
 * Matches the console page to return to after the sign-on, if it fits in a cookie. ⛔ Only a URL
 * fragment is accepted, so the redirect can't lead to another site.
 */
const PAGE = /^#[!#-[\]-~]{0,2000}$/;

/** Creates the routes. `consoleUrl` ends with a slash. */
export function signOnRoutes(consoleUrl: string): App {
  const app = newApp();
  const { origin, protocol } = new URL(consoleUrl);
  const isSecure = protocol === "https:";
  // `Lax`, because the callback comes from the provider's site.
  const flowCookie = (name: string, value: string) => {
    const secure = isSecure ? "; Secure" : "";
    const maxAge = value === "" ? 0 : FLOW_COOKIE_SECONDS;
    return `${name}=${value}; Max-Age=${maxAge}; HttpOnly; SameSite=Lax${secure}`;
  };
  app.get("/v1/sign-on", async (context) => {
    const page = context.req.query("page") ?? "";
    const { flowToken, location, state } = await context.get("access").beginSignOn(
      PAGE.test(page) ? page : "",
    );
    context.header("set-cookie", flowCookie(FLOW_COOKIE + state, flowToken));
    let chars = flowToken.length;
    // Browsers list the oldest cookies first.
    for (const [name, value] of Object.entries(getCookie(context)).reverse()) {
      if (!name.startsWith(FLOW_COOKIE)) continue;
      chars += name.length + value.length;
      if (chars > FLOWS_CHARS_MAX) {
        context.header("set-cookie", flowCookie(name, ""), { append: true });
      }
    }
    return context.redirect(location, 303);
  });
  app.get(`/${SIGN_ON_CALLBACK_PATH}`, async (context) => {
    const { raw, url } = context.req;
    const name = FLOW_COOKIE + context.req.query("state");
    const { page, sessionToken: token } = await context.get("access").finishSignOn(
      new URL(url).searchParams,
      getCookie(context, name) ?? "",
    );
    context.header("set-cookie", flowCookie(name, ""));
    context.header("set-cookie", sessionCookie(raw, { isSecure, origin, token }), { append: true });
    return context.redirect(consoleUrl + page, 303);
  });
  app.onError((error, context) => failurePage(error, { consoleUrl, context }));
  return app;
}

function failurePage(
  error: Error,
  { consoleUrl, context }: { consoleUrl: string; context: Context<AppEnv> },
): Response | Promise<Response> {
  context.env.session.client.guard.reportIfBug(error);
  const { detail, status } = problemOf(error);
  return context.html(
    html`
      <!doctype html>
      <html lang="en">
        <title>Sign-on failed</title>
        <h1>Sign-on failed</h1>
        <p>${detail}</p>
        <p><a href="${consoleUrl}">Back to the console</a></p>
      </html>
    `,
    status as 401,
  );
}
