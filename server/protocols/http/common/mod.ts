/**
 * What the HTTP routes share: the session and its login, route definitions, schemas, errors,
 * request bodies, and the code that appends, reads, filters and encodes messages.
 *
 * @module
 */

export { HttpError, invalidRequest, problemOf, problemResponse } from "./problems.ts";
export { LINES_TYPE, mediaTypeOf } from "./request_body.ts";
export { type App, type AppEnv, newApp, type Route } from "./routes.ts";
