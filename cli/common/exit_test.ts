import { strictEqual } from "node:assert/strict";
import { RequestTimeoutError } from "../../client/common/errors.ts";
import { formatAddress } from "../../world/mod.ts";
import { describeError } from "./exit.ts";
import { OWNER_SOCKET_ADDRESS, OWNER_SOCKET_NAME } from "./owner_socket.ts";

Deno.test("describeError() names the owner's socket instead of its placeholder address", () => {
  const error = new RequestTimeoutError(`${formatAddress(OWNER_SOCKET_ADDRESS)} did not respond.`);
  strictEqual(describeError(error, { withStack: false }), `${OWNER_SOCKET_NAME} did not respond.`);
});
