import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { listBackups } from "../../server/features/backup/restore/mod.ts";
import { findFreePorts, launchOptions } from "../../tools/local/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { makeCertificates } from "./certificates.ts";
import { until, walrus } from "./mod.ts";

/** Starts a node, and returns when it is ready, has exited, or can't join. */
async function serve(dataDir: string, flags: readonly string[], environment = {}) {
  const [port, raftPort] = findFreePorts(2);
  const { args, env, program } = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"));
  const own = [`--data-dir=${dataDir}`, `--client-port=${port}`, `--raft-port=${raftPort}`];
  const child = new Deno.Command(program, {
    args: [...args, "serve", ...own, ...flags],
    env: { ...env, WALRUS_BACKUP_INTERVAL_MS: "1000", ...environment },
    stderr: "piped",
  }).spawn();
  let log = "";
  const settled = Promise.withResolvers<void>();
  const ended = (async () => {
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
      log += text;
      if (/Ready in|needs a join token|the same --cluster-password-file/.test(log)) {
        settled.resolve();
      }
    }
    await child.status;
  })();
  await Promise.race([settled.promise, ended]);
  return {
    log,
    join: `--join=127.0.0.1:${raftPort}`,
    async cli(...words: string[]) {
      const { code, error } = await walrus(["cli", `--data-dir=${dataDir}`, ...words]);
      assert.equal(code, 0, error);
    },
    /** What a client without a login gets: the status of a read, or the log of a failed start. */
    async stranger() {
      if (!log.includes("Ready in")) return log;
      const response = await fetch(`http://127.0.0.1:${port}/v1/topics/salaries/messages`);
      await response.body?.cancel();
      return `status ${response.status}`;
    },
    async [Symbol.asyncDispose]() {
      await Promise.try(() => child.kill()).catch(() => {});
      await ended;
    },
  };
}

async function strangerOf(...args: Parameters<typeof serve>) {
  await using node = await serve(...args);
  return await node.stranger();
}

async function newestMs(bucket: DirectoryStore) {
  return (await listBackups(bucket))[0]?.timeMs ?? 0;
}

const DENIED = /^status 401$/;
const NEEDS_PASSWORD = /the cluster has a password, .* pass --cluster-password-file/;

/** The flags of each login, and what a start without them must give. */
const LOGINS = {
  password: [(folder: string) => [`--cluster-password-file=${folder}/password`], NEEDS_PASSWORD],
  user: [() => [], DENIED],
  issuer: [() => ["--oidc-issuer=https://127.0.0.1:1", "--oidc-audience=walrus"], DENIED],
  certificate: [async (folder: string) => {
    const { authority, certificate, key } = await makeCertificates(folder);
    return [`--tls-cert=${certificate}`, `--tls-key=${key}`, `--tls-client-ca=${authority}`];
  }, DENIED],
} as const;

for (const [login, [flagsOf, expected]] of Object.entries(LOGINS)) {
  const test = login === "certificate" ? testThatNeeds("openssl") : Deno.test;
  test(`A cluster with the login "${login}" stays closed`, (t) =>
    inFolder(async (folder) => {
      Deno.mkdirSync(`${folder}/bucket`);
      Deno.writeTextFileSync(`${folder}/password`, "a long password\n");
      const bucket = new DirectoryStore(`${folder}/bucket`);
      const backup = `--bucket=${bucket.url}`;
      const original = `${folder}/original`;
      {
        await using node = await serve(original, [backup]);
        await node.cli("topics", "create", "salaries");
        await node.cli("put", "salaries", "ada 100");
        assert.equal(await node.stranger(), "status 200");
        const putMs = Date.now();
        await node.cli("put", "salaries", "bob 90");
        await until("the backup has the topic", async () => await newestMs(bucket) > putMs);
      }
      const openAt = `--at=${new Date(await newestMs(bucket)).toISOString()}`;
      const flags = await flagsOf(folder);
      {
        await using node = await serve(original, [backup, ...flags]);
        if (login === "user") {
          await node.cli("users", "add", "carol", `--new-password-file=${folder}/password`);
        }
        const closedMs = Date.now();
        await node.cli("put", "salaries", "eve 80");
        await until("the backup has the login", async () => await newestMs(bucket) > closedMs);
      }
      const { clusterId } = (await listBackups(bucket))[0]!;
      const restored = async (to: string, ...words: string[]) => {
        const { code, error } = await walrus(["restore", `--data-dir=${to}`, ...words]);
        assert.equal(code, 0, error);
        return await strangerOf(to, []);
      };
      const starts: Record<string, [(to: string) => Promise<string>, RegExp?]> = {
        "restart with an empty variable": [(to) => {
          cpSync(original, to, { recursive: true });
          return strangerOf(to, [], { WALRUS_CLUSTER_PASSWORD_FILE: "" });
        }],
        "restore": [(to) => restored(to, backup)],
        "restore from before the login": [(to) => restored(to, backup, openAt)],
        "restore from the directory": [(to) => restored(to, `--from-dir=${original}`, "--yes")],
        "empty volume": [(to) => strangerOf(to, [backup]), /has a backup of cluster/],
        "restore at startup": [
          (to) => strangerOf(to, [backup, `--bootstrap=restore=${clusterId}`]),
        ],
        "restore of a topic into an open cluster": [async (to) => {
          await using _open = await serve(to, []);
          const words = ["restore", backup, "--topic=salaries", "--as=copy", `--data-dir=${to}`];
          const { error } = await walrus(words);
          assert.equal((await walrus([...words, "--allow-anonymous"])).code, 0);
          return error;
        }, /anybody can read this cluster/],
        "new node": [async (to) => {
          await using member = await serve(original, login === "password" ? flags : []);
          return await strangerOf(to, ["--node-id=2", member.join]);
        }, /waiting to join the cluster/],
      };
      for (const [name, [start, own = expected]] of Object.entries(starts)) {
        await t.step(name, async () => assert.match(await start(`${folder}/${name}`), own));
      }
    }));
}

Deno.test("--remove-cluster-password opens a cluster, and is needed only once", () =>
  inFolder(async (folder) => {
    Deno.writeTextFileSync(`${folder}/password`, "a long password\n");
    const starts = [
      [[`--cluster-password-file=${folder}/password`], DENIED],
      [[], NEEDS_PASSWORD],
      [["--remove-cluster-password"], /^status 404$/],
      [[], /^status 404$/],
    ] as const;
    for (const [flags, expected] of starts) {
      assert.match(await strangerOf(`${folder}/data`, flags), expected);
    }
  }));

Deno.test("A second cluster shares a bucket, and a restart doesn't need the bucket", () =>
  inFolder(async (folder) => {
    Deno.mkdirSync(`${folder}/bucket/second`, { recursive: true });
    const bucket = new DirectoryStore(`${folder}/bucket`);
    const backup = `--bucket=${bucket.url}`;
    {
      await using _node = await serve(`${folder}/1`, [backup]);
      await until("a backup exists", async () => await newestMs(bucket) > 0);
    }
    assert.equal(await strangerOf(`${folder}/2`, [`${backup}/second`]), "status 404");
    assert.equal(await strangerOf(`${folder}/3`, [backup, "--bootstrap=empty"]), "status 404");
    assert.equal(await strangerOf(`${folder}/1`, [`${backup}/unmounted`]), "status 404");
  }));

Deno.test("A join token admits one node", () =>
  inFolder(async (folder) => {
    Deno.writeTextFileSync(`${folder}/password`, "a long password\n");
    await using first = await serve(`${folder}/1`, []);
    await first.cli("users", "add", "carol", `--new-password-file=${folder}/password`);
    const newToken = async () => ({
      WALRUS_JOIN_TOKEN: (await walrus(["join-token", `--data-dir=${folder}/1`])).out.trim(),
    });
    const [token, next] = await Promise.all([newToken(), newToken()]);
    await using second = await serve(`${folder}/2`, ["--node-id=2", first.join], token);
    assert.match(await second.stranger(), DENIED);
    const third = [`${folder}/3`, ["--node-id=3", second.join]] as const;
    assert.match(await strangerOf(...third, token), /the join token was already used/);
    assert.match(await strangerOf(...third, next), DENIED);
  }));

Deno.test("In the image, a node without a login listens on all addresses only if told to", () =>
  inFolder(async (folder) => {
    Deno.writeTextFileSync(`${folder}/password`, "a long password\n");
    const start = (...flags: string[]) =>
      strangerOf(`${folder}/data`, flags, { WALRUS_IMAGE_VOLUME: `${folder}/data` });
    assert.match(await start(), /listens on all addresses, but it has no login/);
    assert.equal(await start("--client-host=127.0.0.1"), "status 404");
    assert.match(await start(`--cluster-password-file=${folder}/password`), DENIED);
    assert.match(await start("--remove-cluster-password"), /it has no login/);
  }));

Deno.test("In the image, the users of a backup that is restored at startup count as a login", () =>
  inFolder(async (folder) => {
    Deno.mkdirSync(`${folder}/bucket`);
    Deno.writeTextFileSync(`${folder}/password`, "a long password\n");
    const bucket = new DirectoryStore(`${folder}/bucket`);
    const backup = `--bucket=${bucket.url}`;
    await using node = await serve(`${folder}/original`, [backup]);
    const restoreAfter = async (to: string, ...words: string[]) => {
      await node.cli(...words);
      const changedMs = Date.now();
      await node.cli("put", "salaries", "ada 100");
      await until("the backup has the change", async () => await newestMs(bucket) > changedMs);
      const { clusterId } = (await listBackups(bucket))[0]!;
      const flags = [backup, `--bootstrap=restore=${clusterId}`];
      return await strangerOf(`${folder}/${to}`, flags, { WALRUS_IMAGE_VOLUME: folder });
    };
    assert.match(await restoreAfter("open", "topics", "create", "salaries"), /it has no login/);
    const password = `--new-password-file=${folder}/password`;
    assert.match(await restoreAfter("closed", "users", "add", "carol", password), DENIED);
  }));
