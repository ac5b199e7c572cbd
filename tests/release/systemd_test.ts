/**
 * Installs the .deb on three hosts, causes the emergencies of the runbooks, and recovers with the
 * documents' own commands. After each one, the cluster must be healthy and have all its messages.
 *
 * @module
 */

import assert from "node:assert/strict";
import { stepsOf, until } from "../cluster/mod.ts";
import { inFolder, s3ServerPath } from "../helpers/world/mod.ts";
import { blocksIn, Hosts, IDS } from "./hosts.ts";

const DATA = "/var/lib/walrus";
const MESSAGES = "seq 1000";
const [CREATE_CERTIFICATES] = blocksIn("docs/operating/systemd.md");
const PREPARE = `${CREATE_CERTIFICATES!.text}
  cp ${s3ServerPath("gofakes3")} .
  printf '[default]\\naws_access_key_id=walrus\\naws_secret_access_key=secret\\n' >aws-credentials`;
const SETTINGS =
  "AWS_ENDPOINT_URL_S3=http://db1:9000 AWS_REGION=us-east-1 WALRUS_BACKUP_INTERVAL_MS=2000";

async function onAll(work: (id: number) => Promise<unknown>): Promise<void> {
  await Promise.all(IDS.map(work));
}

function untilSucceeds(hosts: Hosts, id: number, script: string): Promise<void> {
  return until(script, () => hosts.exec(id, script).then(() => true));
}

/** Starts a node, and waits until it has exited with this reason. systemd keeps restarting it. */
async function failToStart(hosts: Hosts, id: number, reason: string): Promise<void> {
  await hosts.run(id, "start");
  await untilSucceeds(hosts, id, `journalctl -u walrus | grep "${reason}"`);
}

async function newDisk(hosts: Hosts, id: number): Promise<void> {
  await hosts.run(id, "disk", { "/dev/sdb": await hosts.attachDisk(id) });
}

async function assertHasMessages(hosts: Hosts, topic: string): Promise<void> {
  const tail = `walrus cli tail ${topic} --from earliest --no-follow`;
  assert.equal(await hosts.exec(1, tail), await hosts.exec(1, MESSAGES));
}

/** The scenarios, in order. */
const SCENARIOS: Record<string, (hosts: Hosts) => Promise<void>> = {
  async "installation on data disks"(hosts) {
    for (const id of IDS) {
      await newDisk(hosts, id);
      await hosts.exec(id, "dpkg --install /media/*amd64.deb");
      await hosts.run(id, "configure", { "NODE=1": `NODE=${id}` });
      await hosts.run(id, "first start");
    }
    await hosts.run(1, "check");
    for (const topic of ["orders", "logs"]) {
      await hosts.exec(1, `walrus cli register ${topic}; ${MESSAGES} | walrus cli put ${topic} -`);
    }
  },

  async "a backup to S3, enabled by a rolling restart"(hosts) {
    await hosts.exec(
      1,
      "systemd-run ./gofakes3 -backend memory -initialbucket backups -quiet -host :9000",
    );
    for (const id of IDS) {
      await hosts.run(id, "s3");
      await hosts.exec(id, `printf '%s\\n' ${SETTINGS} >>/etc/walrus/walrus.env`);
      await hosts.run(id, "start");
      await untilSucceeds(hosts, id, `curl --fail --cacert tls/ca.crt https://db${id}:8080/ready`);
    }
    await hosts.run(1, "first restore point");
    await hosts.run(1, "credentials");
    assert.match(await hosts.run(1, "test backup"), /\n999\n1000$/);
  },

  async "a renewed certificate and a new password, without a signal"(hosts) {
    await hosts.exec(
      2,
      `openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=renewed -CA tls/ca.crt -CAkey tls/ca.key \\
        -addext subjectAltName=DNS:db2 -addext basicConstraints=CA:FALSE -keyout node.key -out node.crt
      install -m 0640 -g walrus node.key node.crt /etc/walrus/
      openssl rand -hex 32 | tee second >>/etc/walrus/password`,
    );
    await untilSucceeds(
      hosts,
      1,
      "openssl s_client db2:8080 </dev/null | grep 'subject=.*renewed'",
    );
    await untilSucceeds(hosts, 2, "walrus cli --addr db2:8080 --password-file second nodes");
    await hosts.exec(2, "systemctl reload walrus");
    await untilSucceeds(hosts, 2, "journalctl -u walrus | grep 'reloaded (SIGHUP)'");
  },

  async "a killed node, and a bug report"(hosts) {
    await hosts.exec(2, "systemctl kill -s KILL walrus");
    await untilSucceeds(hosts, 2, "systemctl show -p NRestarts walrus | grep =1");
    await untilSucceeds(hosts, 2, `walrus cli --data-dir ${DATA} bug-report | grep 'of 3 nodes'`);
  },

  async "a majority that is down"(hosts) {
    for (const id of [2, 3]) await hosts.exec(id, "systemctl stop walrus");
    await untilSucceeds(hosts, 1, "walrus cli check | grep 'no Raft leader'");
    for (const id of [2, 3]) await hosts.run(id, "start");
  },

  async "a full disk"(hosts) {
    await hosts.exec(3, `fallocate -l 3G ${DATA}/unrelated || true; walrus cli register bulk`);
    const write = "head -c 8M /dev/urandom | base64 -w 10000 | walrus cli put bulk - || true";
    await untilSucceeds(hosts, 3, `${write}; walrus cli check | grep 'node 3 has a full disk'`);
    await hosts.exec(3, `rm ${DATA}/unrelated; walrus cli topics delete bulk`);
  },

  async "a disk that is not mounted"(hosts) {
    await hosts.exec(1, `systemctl stop walrus; umount ${DATA}`);
    await failToStart(hosts, 1, "its disk isn't mounted");
    await hosts.exec(1, `mount ${DATA}`);
    await hosts.run(1, "start");
  },

  async "failed storage, a missing data file, and a verification"(hosts) {
    await hosts.exec(2, `mkdir ${DATA}/.moved; mv ${DATA}/data-* ${DATA}/.moved`);
    const write = "walrus cli register probe; walrus cli put probe x";
    await untilSucceeds(hosts, 2, `${write}; journalctl -u walrus | grep 'storage failed'`);
    await failToStart(hosts, 2, "missing.* Nothing was changed");
    await hosts.exec(2, `mv ${DATA}/.moved/* ${DATA}`);
    await hosts.run(2, "start");
    await hosts.run(2, "wait");
    await hosts.run(2, "verify");
  },

  async "a new disk for the first node"(hosts) {
    await hosts.run(1, "remove", { "NODE=3": "NODE=1" });
    await hosts.exec(1, `umount ${DATA}`);
    await newDisk(hosts, 1);
    await hosts.run(1, "start");
  },

  async "offline copies, and an upgrade"(hosts) {
    await onAll((id) => hosts.exec(id, "systemctl stop walrus"));
    await onAll((id) => hosts.run(id, "archive"));
    await onAll((id) => hosts.run(id, "start"));
    await hosts.run(1, "wait");
    for (const id of IDS) await hosts.run(id, "upgrade", { "0755 walrus": "0755 /usr/bin/walrus" });
  },

  async "a rolled-back data directory"(hosts) {
    for (const block of ["move aside", "extract"]) await hosts.run(3, block);
    await failToStart(hosts, 3, "was rolled back");
    for (const block of ["remove", "move aside", "start"]) await hosts.run(3, block);
  },

  async "a rollback of all nodes, and the backup conflict"(hosts) {
    for (const block of ["move aside", "extract", "start"]) {
      await onAll((id) => hosts.run(id, block));
    }
    await untilSucceeds(hosts, 1, "walrus cli check | grep 'the backup has stopped'");
    await hosts.run(1, "new prefix");
    await untilSucceeds(hosts, 1, "walrus cli check | grep 'was verified'");
  },

  async "a node that is declared lost"(hosts) {
    await hosts.run(3, "move aside");
    await until("node 3 is unreachable", () => hosts.run(1, "accept loss").then(() => true));
    await untilSucceeds(hosts, 1, "walrus cli nodes >nodes; ! grep '^3 ' nodes");
    await hosts.run(3, "start");
  },

  async "a topic with bad data, and a deleted topic"(hosts) {
    const time = { "2026-12-20T10:00Z": new Date().toISOString() };
    await hosts.exec(1, "sleep 2; walrus cli put orders bad");
    await hosts.run(1, "restore topic", time);
    await assertHasMessages(hosts, "orders-before");
    await hosts.exec(1, "walrus cli topics delete orders");
    await hosts.run(1, "restore deleted topic", time);
    await hosts.exec(1, "walrus cli register last; walrus cli put last marker");
    await untilSucceeds(hosts, 1, "walrus dump last --bucket s3://backups/prod | grep marker");
  },

  async "a restore as root, where the unit has run before"(hosts) {
    await onAll((id) => hosts.run(id, "move aside"));
    await hosts.run(1, "restore");
    for (const id of IDS) await hosts.run(id, "start");
  },

  async "a restore onto new disks"(hosts) {
    const { id: cluster } = JSON.parse(await hosts.exec(1, "walrus cli check --json"));
    await onAll((id) => hosts.exec(id, `systemctl stop walrus; umount ${DATA}`));
    for (const id of IDS) await newDisk(hosts, id);
    await hosts.run(1, "restore", { "/prod": `/prod --cluster ${cluster}` });
    for (const id of IDS) await hosts.run(id, "start");
  },

  async "a lost quorum without a backup, and a shared directory as the new bucket"(hosts) {
    await hosts.exec(1, "systemctl stop walrus");
    for (const id of IDS.slice(1)) await hosts.run(id, "move aside");
    await hosts.exec(1, `walrus restore --from-dir ${DATA} --yes`);
    await hosts.exec(1, "install -d -m 2770 -g backup /mnt/nas/walrus");
    await onAll((id) => hosts.run(id, "shared directory"));
    await onAll((id) => hosts.run(id, "start"));
    await hosts.run(1, "wait");
    await untilSucceeds(hosts, 2, "walrus dump orders --bucket file:///mnt/nas/walrus | grep 1000");
  },
};

Deno.test("The emergency procedures work under systemd", (t) =>
  inFolder(async (folder) => {
    await using hosts = new Hosts(folder);
    await hosts.boot(PREPARE);
    for (const [name, scenario] of Object.entries(SCENARIOS)) {
      await stepsOf(t)(name, async () => {
        try {
          await scenario(hosts);
          await hosts.run(1, "wait", { "600s": "120s" });
          await assertHasMessages(hosts, "orders");
        } catch (cause) {
          const logs = IDS.map((id) => hosts.exec(id, "journalctl -u walrus -n 25"));
          throw new Error((await Promise.all(logs)).join("\n"), { cause });
        }
      });
    }
    assert.deepEqual(
      [...hosts.unusedBlocks].map(({ detail }) => detail),
      [],
      "blocks that never ran",
    );
  }));
