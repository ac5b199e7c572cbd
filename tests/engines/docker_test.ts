import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { skippable } from "../helpers/world/skippable.ts";
import { shell } from "../release/artifacts.ts";
import { blocksIn } from "../release/hosts.ts";
import { documented, Engine, hasHostDocker, whyNoSandbox } from "./engine.ts";

/** Names the image, container, volume and Compose project. The engine may have other users. */
const NAME = `walrus-test-${crypto.randomUUID().slice(0, 8)}`;
const VOLUME = `-v ${NAME}:/var/lib/walrus`;
const OPEN = "-e WALRUS_CLIENT_HOST=0.0.0.0";
const PRELUDE = `
  export COMPOSE_PROJECT_NAME=${NAME} WALRUS_IMAGE=${NAME}
  inside() { docker exec ${NAME} walrus cli --wait 60s "$@"; }
  outside() {
    docker run --rm -i --network host -v "$PWD:/test:ro" -w /test ${NAME} cli --wait 60s "$@"
  }`;
const CLEAN_UP = `
  docker compose -p ${NAME} down --volumes
  docker rm -fv ${NAME} || true
  docker volume rm -f ${NAME}`;

interface Scene {
  engine: Engine;
  folder: string;
  run: (script: string) => Promise<string>;
}

async function writeGuideFile(folder: string, name: string): Promise<void> {
  const block = blocksIn("docs/guides/frameworks.md").find(({ detail }) => detail === name)!;
  await Deno.writeTextFile(`${folder}/${name}`, block.text);
}

/** The first step builds the image. */
const STEPS: Record<string, (scene: Scene) => Promise<void>> = {
  async "docker build and docker run start a temporary node"({ run }) {
    const commands = documented("run").replaceAll("localhost/walrus", NAME);
    await run(`cd "${ROOT}"; ${commands.replace("--rm", `-d --name ${NAME}`)}`);
    await run("outside put logs hello");
    assert.equal(await run("kcat -b 127.0.0.1:8080 -C -e -t logs"), "hello");
  },

  async "compose.yaml serves the host and containers, and keeps its data"({ run }) {
    const up = `cd "${ROOT}"; ${documented("compose").trim()} --wait`;
    await run(`${up}; echo hello | kcat -b 127.0.0.1:8080 -P -t logs; docker compose down; ${up}`);
    assert.equal(await run("kcat -b 127.0.0.1:8080 -C -e -t logs"), "hello");
    const neighbor = `docker run --rm --network ${NAME}_default ${NAME} cli --addr walrus:8080`;
    const inside = `docker exec ${NAME}-walrus-1 walrus cli`;
    assert.match(await run(`${neighbor} nodes --json`), /"walrus:8080"/);
    for (const cli of [neighbor, inside, "outside"]) {
      assert.doesNotMatch(await run(`${cli} check`), /Kafka clients/);
    }
    await run(`${inside} bug-report --output /tmp/report.json`);
  },

  async "the data outlasts the container, whatever the arguments"({ run }) {
    await run(`docker run -d --name ${NAME} -e WALRUS_NODE_ID=2 ${OPEN} ${VOLUME} ${NAME}
      inside topics create logs; inside put logs kept; docker rm -fv ${NAME}`);
    assert.equal(await run(`docker run --rm ${VOLUME} ${NAME} dump logs`), "kept");
    const refusals = {
      [`${VOLUME} ${NAME}`]: /it has no login/,
      [`${OPEN} ${VOLUME} -e WALRUS_NODE_ID=1 ${NAME}`]: /use --node-id 2/,
      [`-e WALRUS_DATA_DIR=/mnt ${NAME}`]: /uid 65532/,
      [`${NAME} serve --cluster-password-file /etc/shadow`]: /uid 65532/,
    };
    for (const [args, advice] of Object.entries(refusals)) {
      await assert.rejects(run(`timeout 60 docker run --rm ${args}`), advice);
    }
    const starts = [
      `${VOLUME} ${NAME} serve --memory 1GiB`,
      `-v ${NAME}:/data -e WALRUS_DATA_DIR=/data ${NAME}`,
      `${VOLUME} --user root ${NAME} serve --memory 1GiB`,
    ];
    for (const args of starts) {
      await run(`docker run -d --name ${NAME} ${OPEN} ${args}`);
      assert.equal(await run("inside tail logs --from earliest --no-follow"), "kept", args);
      await run(`docker stop ${NAME}; docker rm -v ${NAME}`);
    }
  },

  async "check names the flags for another published port"({ run }) {
    const start = `docker run -d --name ${NAME} -p 127.0.0.1:23092:8080 ${NAME} serve --dev`;
    const check = "outside --addr 127.0.0.1:23092 check --within 60s";
    const [flags] = /--client-advertise-host \S+ \S+ \d+/.exec(await run(`${start}; ${check}`))!;
    await run(`docker rm -fv ${NAME}; ${start} ${flags}`);
    assert.doesNotMatch(await run(`${check}; inside check`), /Kafka clients/);
    await run("echo hello | kcat -b 127.0.0.1:23092 -P -t logs");
    assert.equal(await run("inside get logs"), "hello");
  },

  async "the CLI reads 200 MB beside a node in 512 MiB"({ run }) {
    await run(`docker run -d --name ${NAME} -m 512m ${OPEN} -p 127.0.0.1:8080:8080 ${NAME}
      inside topics create big --partitions 6
      openssl rand 150000000 | base64 -w 1000 | kcat -b 127.0.0.1:8080 -P -t big`);
    assert.equal(await run("inside tail big --from earliest --no-follow | wc -l"), "200000");
    await run("inside topics");
  },

  async "the guide's Compose file advertises the published port"({ folder, run }) {
    await writeGuideFile(folder, "compose.yaml");
    assert.match(await run(documented("tests")), /broker 1 at 127.0.0.1:9092/);
  },

  async "the guide's Testcontainers example serves a consumer group"({ folder, run }) {
    await writeGuideFile(folder, "start_container.js");
    await shell(
      folder,
      `echo '{ "type": "module" }' >package.json
      npm install --ignore-scripts --no-audit testcontainers@11.0.0`,
    );
    const program = `
      import { execSync } from "node:child_process";
      import { startWalrus } from "./start_container.js";
      const { address, stop } = await startWalrus();
      const kcat = (args, input) => execSync("kcat -E -b " + address + args, { input });
      try {
        kcat(" -P -t logs", "hello");
        process.stdout.write(kcat(" -G tests -o beginning -c 1 logs"));
      } finally {
        await stop();
      }`;
    await Deno.writeTextFile(`${folder}/main.js`, program);
    assert.equal(await run("TESTCONTAINERS_RYUK_DISABLED=true node main.js"), "hello");
  },

  async "three nodes lose nothing in a kill and in new containers"({ engine, run }) {
    const cli = "outside --password-file secrets/password --addr 127.0.0.1:9091";
    await run(`
      sed "s,localhost/walrus,${NAME},; s/nofile: 65536/nofile: $(ulimit -Hn)/" \\
        "${ROOT}packaging/files/compose.yaml" >compose.yaml
      mkdir -m 700 secrets; openssl rand -hex 32 >secrets/password
      docker compose up --wait
      echo password-of-carol | ${cli} users add carol
      ${cli} grant carol alter cluster
      ${cli} topics create orders --partitions 6`);
    const kcat = "kcat -b 127.0.0.1:9092 -X security.protocol=SASL_PLAINTEXT " +
      "-X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=carol -X sasl.password=password-of-carol";
    await engine.underLoad(kcat, () =>
      run(`
        docker compose kill walrus-1; docker compose up --wait; ${cli} check --within 120s
        docker compose down; docker compose up --wait; ${cli} check --within 120s`));
  },
};

Deno.test({
  ...skippable("The documents' commands work on Docker", hasHostDocker() ? null : whyNoSandbox()),
  fn: (t) =>
    inFolder(async (folder) => {
      await Deno.chmod(folder, 0o755);
      await using engine = new Engine(folder);
      if (!hasHostDocker()) await engine.startSandbox();
      const run = (script: string) => engine.run(`${PRELUDE}\n${script}`);
      for (const [name, step] of Object.entries(STEPS)) {
        await t.step(name, () => step({ engine, folder, run }).finally(() => run(CLEAN_UP)));
      }
      await run(`docker rmi ${NAME} ${NAME}-walrus`);
    }),
});
