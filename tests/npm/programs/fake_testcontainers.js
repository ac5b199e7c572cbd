// Replaces Testcontainers for the guide's example. The container is a process, and the mapped port is a TCP forwarder.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import process from "node:process";
import { pipeline } from "node:stream";

/** Stands for the container's own network. */
const HOST = "127.0.74.1";
const localize = (word) => word.replaceAll("/tmp/", "./").replace("//127.0.0.1:", `//${HOST}:`);

export const Wait = { forLogMessage: (text) => text };

export class GenericContainer {
  withExposedPorts = (port) => Object.assign(this, { port });
  withEntrypoint = (entrypoint) => Object.assign(this, { entrypoint });
  withCommand = (command) => Object.assign(this, { command });
  withWaitStrategy = (message) => Object.assign(this, { message });

  start = async () => {
    const [command, ...args] = [...this.entrypoint, ...this.command].map(localize);
    const env = { ...process.env, WALRUS_CLIENT_HOST: HOST, WALRUS_RAFT_PORT: "0", no_proxy: HOST };
    const child = spawn(command, args, { env, stdio: ["ignore", "pipe", "inherit"] });
    while (!`${await once(child.stdout, "data")}`.includes(this.message));
    const forwarder = createServer((client) =>
      pipeline(client, connect(this.port, HOST), client, () => {})
    );
    await once(forwarder.listen(0, "127.0.0.1").unref(), "listening");
    return {
      getHost: () => "127.0.0.1",
      getMappedPort: () => forwarder.address().port,
      exec([command, ...args]) {
        const { output, status } = spawnSync(command, args.map(localize), { env });
        return { exitCode: status, output };
      },
      stop: () => child.kill(),
    };
  };
}
