/**
 * Tests the operator errors from the backup runbook on real nodes: how the nodes react, and what
 * `check` reports.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { BackupPrefix } from "../../server/protocols/http/api.ts";
import { cpSync, existsSync } from "node:fs";
import type { LocalNode } from "../../tools/local/mod.ts";
import type { Cluster } from "../../server/protocols/http/api.ts";
import { listObjects } from "../../world/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import {
  inFolder,
  s3Environment,
  skippable,
  startS3Server,
  testThatNeeds,
  whyNoS3Server,
} from "../helpers/world/mod.ts";
import {
  requestHttp,
  requestOnce,
  type RunningCluster,
  stepsOf,
  STOP_TIMEOUT_MS,
  until,
  walrus,
  withCluster,
} from "./mod.ts";
import { valueOf } from "./reports.ts";

const SETTINGS = { WALRUS_BACKUP_INTERVAL_MS: "1000", WALRUS_MAX_SEGMENT_ENTRIES: "3" };

/** Returns the operator actions that the tests run against the first node. */
function operatorOf({ clientPorts: [port], logOf }: RunningCluster) {
  const overview = async () => {
    const cluster = await requestHttp<Cluster>(port!, "GET /v1/cluster");
    // A single node always has this note.
    return {
      ...cluster,
      problems: cluster.problems.filter(({ text }) => !text.includes("only one copy")),
    };
  };
  const lagMs = async () => 1000 * await valueOf(port!, "walrus_backup_lag_seconds");
  return {
    overview,
    lagMs,
    isBucketUp: async () => await valueOf(port!, "walrus_bucket_up") === 1,
    logged: (text: RegExp) => logOf(1).filter((line) => text.test(line)),
    /** Waits until the output of `check` matches `text`. */
    told: (text: RegExp) =>
      until(`check says ${text}`, async () => {
        const { problems } = await overview();
        assert.match(problems.map((one) => `${one.severity} ${one.text}`).join("\n"), text);
        return true;
      }),
    put: async (count: number) => {
      await requestOnce(port!, "REGISTER t");
      for (let n = 0; n < count; n++) assert.match(await requestOnce(port!, `PUT t m${n}`), /^OK/);
    },
    /** Waits until all acknowledged data is in the bucket. */
    backedUp: async () => {
      const startMs = performance.now();
      await until("the backup has caught up", async () => {
        const passedMs = performance.now() - startMs;
        return await lagMs() < passedMs;
      });
    },
    scrape: async () => await (await fetch(`http://127.0.0.1:${port}/metrics`)).text(),
  };
}

async function namesIn(path: string, pattern = /./): Promise<string[]> {
  const all = await Array.fromAsync(listObjects(new DirectoryStore(path), ""));
  return all.map(({ name }) => name).filter((name) => pattern.test(name));
}

Deno.test("The backup stays intact after a wrong bucket name, expired objects or a cloned disk", (t) =>
  inFolder(async (folder) => {
    const [bucket, other] = [`${folder}/bucket`, `${folder}/other`];
    for (const path of [bucket, other]) await Deno.mkdir(path);
    await withCluster({ ...SETTINGS, WALRUS_BUCKET: `file://${bucket}` }, async (running) => {
      const step = stepsOf(t);
      const operator = operatorOf(running);
      const [node] = running.nodes as [LocalNode];
      const { dataDir, environment } = node.options;
      const restart = async (path: string, meanwhile: () => unknown = () => {}) => {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
        await meanwhile();
        environment!["WALRUS_BUCKET"] = `file://${path}`;
        await running.restart();
      };
      const segments = () => namesIn(bucket, /\/segments\/t~/);

      await step("the backup is healthy", async () => {
        await operator.put(7);
        await until("two segments are there", async () => (await segments()).length === 2);
        await operator.backedUp();
        const { backup, problems } = await operator.overview();
        assert.deepEqual(problems, []);
        assert.match(backup!, /^file:.*bucket: \d+ s behind$/);
        assert.equal(operator.logged(/the bucket is available/).length, 1);
        assert.match(await operator.scrape(), /^walrus_bucket_up 1$/m);
      });

      await step("a missing directory, and a wrong directory", async () => {
        await restart(`${folder}/typo`);
        await operator.told(
          /^warning node 1 cannot access the bucket: directory .*typo does not exist$/m,
        );
        await restart(other);
        await operator.told(/cannot access the bucket: .*other is missing the prefix/);
        await operator.put(4);
        assert.match(await operator.scrape(), /^walrus_bucket_up 0$/m);
        assert.equal(operator.logged(/the bucket is unusable/).length, 2);
        assert.deepEqual([existsSync(`${folder}/typo`), await namesIn(other)], [false, []]);
      });

      await step("a lifecycle rule has deleted everything except the probes", async () => {
        const before = await segments();
        await restart(bucket, async () => {
          cpSync(dataDir, `${folder}/copy`, { recursive: true });
          for (const name of await namesIn(bucket, /^(?!.*\/probes\/)/)) {
            await Deno.remove(`${bucket}/${name}`);
          }
        });
        await until("they are uploaded again", async () => {
          const now = await segments();
          return before.every((name) => now.includes(name));
        });
        await operator.put(20);
        await operator.backedUp();
        assert.deepEqual((await operator.overview()).problems, []);
      });

      await step("a clone of the host uses the same bucket", async () => {
        let before: string[] = [];
        await restart(bucket, async () => {
          await Deno.remove(dataDir, { recursive: true });
          await Deno.rename(`${folder}/copy`, dataDir);
          before = await namesIn(bucket, /^(?!.*\/(probes|claims)\/)/);
        });
        await operator.put(4);
        await operator.told(/^error the backup has stopped/m);
        assert.deepEqual(await namesIn(bucket, /^(?!.*\/(probes|claims)\/)/), before);
        assert.match(await operator.scrape(), /^walrus_backup_conflict 1$/m);
      });

      const moveBackup = async () => {
        const moved = await requestHttp<BackupPrefix>(
          running.clientPorts[0]!,
          "POST /v1/backup/prefixes",
        );
        await until("the new prefix is verified", async () => {
          const { tieredStorage, problems } = await operator.overview();
          const isVerified = tieredStorage[0]!.startsWith(
            `the backup in ${moved.prefix} was verified`,
          );
          return isVerified && problems.length === 0;
        });
      };

      await step("the operator confirms that this cluster is the original", moveBackup);

      await step("the directory is emptied, and the backup starts over", async () => {
        for (const name of await new DirectoryStore(bucket).prefixes("")) {
          await Deno.rename(`${bucket}/${name}`, `${other}/${name}`);
        }
        await operator.told(/cannot access the bucket: directory .* does not exist/);
        await moveBackup();
      });
    }, { nodes: 1 });
  }));

testThatNeeds("env")(
  "Nodes detect that their backup directory isn't shared",
  () =>
    inFolder(async (folder) => {
      // The same path resolves to a different directory on each node.
      const namespaceOf = (id: number) => {
        Deno.mkdirSync(`${folder}/${id}/bucket`, { recursive: true });
        return {
          host: "127.0.0.1",
          joinHost: "127.0.0.1",
          prefix: ["env", "-C", `${folder}/${id}`],
        };
      };
      const environment = { ...SETTINGS, WALRUS_BUCKET: "file:///proc/self/cwd/bucket" };
      await withCluster(environment, async (running) => {
        const operator = operatorOf(running);
        await operator.told(
          /^error file:\S+ is not shared: node 1 cannot see the objects of node 2/m,
        );
        assert.match(await operator.scrape(), /^walrus_bucket_mismatched_nodes 1$/m);
      }, { nodes: 2, namespaceOf });
    }),
);

Deno.test({
  ...skippable("Appends go on without rights at S3 and in an outage", whyNoS3Server()),
  async fn() {
    await using s3 = await startS3Server();
    let refusal: number | null = 403;
    const listen = { hostname: "127.0.0.1", port: 0, onListen() {} };
    await using proxy = Deno.serve(listen, async (request) => {
      const { headers, method } = request;
      const { pathname, search } = new URL(request.url);
      const bytes = await request.bytes();
      const body = /PUT|POST/.test(method) ? bytes : null;
      if (refusal === null) {
        return fetch(s3.endpoint + pathname + search, { headers, method, body });
      }
      const code = refusal === 403 ? "AccessDenied" : "SlowDown";
      return new Response(`<Error><Code>${code}</Code></Error>`, { status: refusal });
    });
    const environment = s3Environment(`http://127.0.0.1:${proxy.addr.port}`);
    const bucket = { ...SETTINGS, WALRUS_BUCKET: "s3://backups/prod", WALRUS_BOOTSTRAP: "empty" };
    await withCluster({ ...environment, ...bucket }, async (running) => {
      const operator = operatorOf(running);
      await operator.told(
        /node 1 cannot access the bucket: GET s3:\/\/backups\/: 403 AccessDenied/,
      );
      assert.equal(operator.logged(/the bucket is unusable: .*Allow s3:ListBucket/).length, 1);
      const recover = async () => {
        await operator.put(4);
        refusal = null;
        await operator.backedUp();
        await until("the probe works", operator.isBucketUp);
      };
      await recover();
      refusal = 503;
      await operator.put(4);
      await operator.told(/node 1 cannot access the bucket: .*503/);
      await until("the backup is behind", async () => await operator.lagMs() > 3000);
      await recover();
      await until("the log says so", () => operator.logged(/the bucket is available/).length === 2);
    }, { nodes: 1 });
  },
});

Deno.test("walrus restore suggests the last complete restore point if the newest one is missing an object", () =>
  inFolder(async (folder) => {
    const bucket = `${folder}/bucket`;
    const from = ["--bucket", `file://${bucket}`];
    await Deno.mkdir(bucket);
    let before: string[] = [];
    await withCluster(
      { WALRUS_BACKUP_INTERVAL_MS: "1000", WALRUS_BUCKET: `file://${bucket}` },
      async (running) => {
        const operator = operatorOf(running);
        await operator.put(1);
        // Until the first restore point exists, the lag is measured from the start of the backup.
        const hasRestorePoint = async () =>
          (await namesIn(bucket, /\/restore-points\//)).length > 0;
        await until("there is a restore point", hasRestorePoint);
        await operator.backedUp();
        before = await namesIn(bucket);
        await operator.put(1);
        await operator.backedUp();
      },
      { nodes: 1 },
    );
    for (const name of await namesIn(bucket, /\/(tail|segments)\//)) {
      if (!before.includes(name)) await Deno.remove(`${bucket}/${name}`);
    }
    const offerIn = (text: string) =>
      /latest complete restore point before this one is --at (\S+)/.exec(text)?.[1];
    const lacking = await walrus(["restore", ...from, "--data-dir", `${folder}/lacking`]);
    assert.match(lacking.out, /BAD +t: the backup is missing offsets 1 to 1/);
    const at = offerIn(lacking.out)!;
    const whole = await walrus(["restore", ...from, "--at", at, "--data-dir", `${folder}/whole`]);
    assert.deepEqual([lacking.code, whole.code], [1, 0], whole.error);
    await Deno.truncate(`${bucket}/${(await namesIn(bucket, /\/restore-points\//)).at(-1)}`, 2e9);
    const damaged = await walrus(["restore", ...from, "--dry-run"]);
    assert.match(damaged.error, /restore point at .* is unusable.*exceeds the limit/);
    assert.equal(offerIn(damaged.error), at);
  }));
