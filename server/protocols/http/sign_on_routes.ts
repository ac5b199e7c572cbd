/**
 * The two pages of single sign-on (auth/oidc/sign_on.ts). They lie beside `/v1/session`, so that their cookies have its
 * path, also behind a proxy.
 *
 * @module
 */

import type { Context } from "hono";
import { getCookie } from "hono/cookie";
import { html } from "hono/html";
import { SIGN_ON_CALLBACK_PATH } from "../../common/mod.ts";
import { sessionCookie } from "./logins.ts";
import { problemOf } from "./problems.ts";
import { type App, type AppEnv, newApp } from "./routes.ts";

const FLOW_COOKIE = "walrus-sign-on";
/** A page of the console that fits in a cookie. ⛔ It is only a fragment, so it can't lead to another site. */
const PAGE = /^#[!#-[\]-~]{0,2000}$/;

/** Creates the routes. `consoleUrl` ends with a slash. */
export function signOnRoutes(consoleUrl: string): App {
  const app = newApp();
  const { origin, protocol } = new URL(consoleUrl), isSecure = protocol === "https:";
  // `Lax`, because the callback comes from the provider's site.
  const flowCookie = (value: string) =>
    `${FLOW_COOKIE}=${value}; HttpOnly; SameSite=Lax${isSecure ? "; Secure" : ""}`;
  app.get("/v1/sign-on", async (context) => {
    const page = context.req.query("page") ?? "";
    const { flowToken, location } = await context.get("access").beginSignOn(
      PAGE.test(page) ? page : "",
    );
    context.header("set-cookie", flowCookie(flowToken));
    return context.redirect(location, 303);
  });
  app.get(`/${SIGN_ON_CALLBACK_PATH}`, async (context) => {
    const { raw, url } = context.req;
    const { page, sessionToken: token } = await context.get("access").finishSignOn(
      new URL(url).searchParams,
      getCookie(context, FLOW_COOKIE) ?? "",
    );
    context.header("set-cookie", `${flowCookie("")}; Max-Age=0`);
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
