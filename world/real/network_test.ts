import assert from "node:assert/strict";
import { Socket } from "node:net";
import { testNetwork } from "../../tests/helpers/world/network_cases.ts";
import { RealNetwork } from "./network.ts";
import { SocketConnection } from "./socket_connection.ts";

testNetwork(
  "RealNetwork",
  () => Promise.resolve({ network: new RealNetwork(), close: () => {} }),
);

Deno.test("SocketConnection.close() adds no listener when it is called again", async () => {
  const socket = new Socket();
  const connection = new SocketConnection(socket, { remote: "peer", unreadBytesMax: 1 });
  connection.close();
  const count = socket.listenerCount("close");
  connection.close();
  assert.equal(socket.listenerCount("close"), count);
  await new Promise((resolve) => socket.once("close", resolve).destroy());
});
