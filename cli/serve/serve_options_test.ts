import { deepStrictEqual, partialDeepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { makeServeCommand, planServe, type ServeFlags, type ServePlan } from "./serve_options.ts";
import { makeJoinToken } from "../../server/cluster/membership/cluster_keys.ts";

function plan(args: string[], environment: Record<string, string> = {}): ServePlan {
  const command = makeServeCommand().exitOverride().configureOutput({ outputError: () => {} });
  command.parse(args, { from: "user" });
  return planServe(command.opts<ServeFlags>(), (name) => environment[name]);
}

Deno.test("planServe() applies the documented defaults", () => {
  const { config, ...rest } = plan(["--node-id", "7"]);
  deepStrictEqual(rest, {
    openSchemas: undefined,
    dataDir: "./data",
    joinFlag: null,
    proxies: null,
    tls: null,
    passwordFile: null,
    disableUring: false,
    logThreshold: "info",
    memoryBytes: null,
    logFile: null,
    logFormat: "text",
    auditLog: null,
    bootstrap: "guarded",
    needsLogin: false,
    bucket: null,
    traceDirectory: null,
  });
  partialDeepStrictEqual(config, {
    nodeId: 7,
    raft: { host: "127.0.0.1", port: 6000 },
    raftAdvertiseHost: "127.0.0.1",
    clients: [{
      listen: { host: "127.0.0.1", port: 8080 },
      advertised: { host: "127.0.0.1", port: 8080 },
    }],
    autoCreateTopics: true,
    numPartitions: 1,
    isAutoCreateForText: false,
    offsetsReplicationFactor: 3,
    transactionsReplicationFactor: 3,
    groupInitialDelayMs: 3000,
    transactionTimeoutMsMax: 900_000,
    join: null,
    bootstrapWaitMs: 500,
    replicationFactor: 3,
    durability: "each",
    maxSegmentEntries: 1_000_000_000,
    maxTextSegmentEntries: 1_000_000,
    maxSegmentBytes: 1024 ** 3,
    moveBytesPerSecond: 30_000_000,
    monitorCheckMs: 10_000,
    maxFrameBytes: 16 * 1024 * 1024,
  });
});

Deno.test("planServe() reads every flag and environment variable", () => {
  const joinToken = makeJoinToken("secret", 9000);
  const args = "--node-id 2 --data-dir /d --raft-port 6002 --raft-host 0.0.0.0 " +
    "--raft-advertise-host db2.example --client-port 9092 --client-host :: --join [::1]:6001 " +
    "--client-advertise-host in.example --client-advertise-port 19092 " +
    "--client-listener out.example:9094 --zone b --num-partitions 12 " +
    `--public-metrics --trusted-proxy 10.0.0.0/8,::1 --join-token ${joinToken} ` +
    "--tls-cert /c --tls-key /k --tls-ca /a --cluster-password-file /p " +
    "--config default.replication.factor=1 --fsync 25ms --log-file /l --log-format json --audit-log /u --config socket.request.max.bytes=2048";
  const { config, proxies, ...rest } = plan(args.split(" "), {
    WALRUS_MAX_SEGMENT_ENTRIES: "10",
    WALRUS_LOG_SEGMENT_BYTES: "2097152",
    WALRUS_MONITOR_CHECK_MS: "50",
    WALRUS_SEGMENT_MOVE_BYTES_PER_SECOND: "2000000",
    WALRUS_SCRUB_BYTES_PER_SECOND: "500000",
    // The command line overrides these.
    WALRUS_FSYNC: "none",
    WALRUS_DEFAULT_REPLICATION_FACTOR: "5",
    WALRUS_DISABLE_IO_URING: "1",
    WALRUS_LOG_LEVEL: "debug",
  });
  deepStrictEqual(["10.1.2.3", "[::1]", "11.1.2.3"].map((host) => proxies!.has(host)), [
    true,
    true,
    false,
  ]);
  deepStrictEqual(rest, {
    openSchemas: undefined,
    dataDir: "/d",
    joinFlag: "--join",
    tls: { certificate: "/c", key: "/k", authority: "/a" },
    passwordFile: "/p",
    disableUring: true,
    logThreshold: "debug",
    memoryBytes: null,
    logFile: "/l",
    logFormat: "json",
    auditLog: "/u",
    bootstrap: "guarded",
    needsLogin: false,
    bucket: null,
    traceDirectory: null,
  });
  partialDeepStrictEqual(config, {
    nodeId: 2,
    raft: { host: "0.0.0.0", port: 6002 },
    raftAdvertiseHost: "db2.example",
    clients: [
      { listen: { host: "::", port: 9092 }, advertised: { host: "in.example", port: 19092 } },
      { listen: { host: "::", port: 9094 }, advertised: { host: "out.example", port: 9094 } },
    ],
    zone: "b",
    joinToken,
    numPartitions: 12,
    join: { host: "::1", port: 6001 },
    bootstrapWaitMs: 5000,
    replicationFactor: 1,
    durability: { ms: 25 },
    maxSegmentEntries: 10,
    clusterSettings: { "log.segment.bytes": "2097152" },
    monitorCheckMs: 50,
    moveBytesPerSecond: 2_000_000,
    scrubBytesPerSecond: 500_000,
    maxFrameBytes: 2048,
    hasPublicMetrics: true,
  });
});

Deno.test("planServe() ignores the node's own address in --join", () => {
  const joinOf = (args: string) => plan(["--node-id", "1", ...args.split(" ")]).config.join;
  const template = "--raft-host 0.0.0.0 --join pod-0.db:6000 --raft-advertise-host";
  strictEqual(joinOf(`${template} pod-0.db`), null);
  deepStrictEqual(joinOf(`${template} pod-1.db`), { host: "pod-0.db", port: 6000 });
  strictEqual(joinOf("--join 127.0.0.1:6000"), null);
  deepStrictEqual(joinOf("--join 127.0.0.1:6001"), { host: "127.0.0.1", port: 6001 });
});

Deno.test("planServe() lets only the first node in --join create a cluster", () => {
  const [a, b, c] = ["a", "b", "c"].map((host) => ({ host, port: 6000 }));
  const membersOf = (host: string) => {
    const flags = `--node-id 1 --join a:6000,b:6000,c:6000 --raft-advertise-host ${host}`;
    const { join, otherMembers } = plan(flags.split(" ")).config;
    return [join, otherMembers];
  };
  deepStrictEqual(membersOf("a"), [null, [b, c]]);
  deepStrictEqual(membersOf("b"), [a, [c]]);
  deepStrictEqual(membersOf("d"), [a, [b, c]]);
});

Deno.test("planServe() advertises an address that clients can reach", () => {
  const clientsOf = (args: string) => plan(["--node-id", "1", ...args.split(" ")]).config.clients;
  const [everywhere] = clientsOf("--client-host 0.0.0.0 --raft-advertise-host db1");
  deepStrictEqual(everywhere!.advertised, { host: "db1", port: 8080 });
  const more = "--client-listener 9094=a.example:19094,b.example:9095 --client-listener [::1]:9096";
  deepStrictEqual(clientsOf(more).slice(1), [
    { listen: { host: "127.0.0.1", port: 9094 }, advertised: { host: "a.example", port: 19094 } },
    { listen: { host: "127.0.0.1", port: 9095 }, advertised: { host: "b.example", port: 9095 } },
    { listen: { host: "127.0.0.1", port: 9096 }, advertised: { host: "::1", port: 9096 } },
  ]);
});

Deno.test("makeServeCommand() reads each flag from the environment, but prefers the command line", () => {
  const unset = {
    WALRUS_DATA_DIR: "",
    WALRUS_JOIN: "",
    WALRUS_LOG_FILE: "",
    WALRUS_LOG_FORMAT: "",
  };
  const variables = {
    ...unset,
    WALRUS_NODE_ID: "5",
    WALRUS_CLIENT_PORT: "9092",
    WALRUS_ZONE: "a",
  };
  try {
    for (const [name, value] of Object.entries(variables)) Deno.env.set(name, value);
    const { config, dataDir, logFile } = plan(["--zone", "b"]);
    deepStrictEqual([dataDir, logFile, config.join], ["./data", null, null]);
    deepStrictEqual(
      [config.nodeId, config.clients[0]!.listen.port, config.zone],
      [5, 9092, "b"],
    );
  } finally {
    for (const name of Object.keys(variables)) Deno.env.delete(name);
  }
});

Deno.test("planServe() needs no other flag with --dev", () => {
  const { config, dataDir } = plan(["--dev"]);
  strictEqual(dataDir, null);
  deepStrictEqual(
    [config.nodeId, config.raft.port, config.clients[0]!.listen.port],
    [1, 6000, 8080],
  );
  strictEqual(config.bootstrapWaitMs, 0);
  strictEqual(config.isAutoCreateForText, true);
  strictEqual(config.groupInitialDelayMs, 0);
  strictEqual(plan(["--dev", "--node-id", "4"]).config.nodeId, 4);
});

Deno.test("planServe() reads the log level", () => {
  strictEqual(plan(["--node-id", "1"], {}).logThreshold, "info");
  strictEqual(plan(["--node-id", "1"], { WALRUS_LOG_LEVEL: "error" }).logThreshold, "error");
});

Deno.test("planServe() falls back to RUST_LOG, and ignores what it doesn't understand", () => {
  const levels = {
    "warn": "warn",
    "TRACE": "debug",
    "walrus=debug,info": "debug",
    "error, distributed_walrus=off": "off",
    "hyper=debug,warn/pattern": "warn",
    "hyper=debug": "info",
    "loud,=,walrus=": "info",
  };
  for (const [RUST_LOG, level] of Object.entries(levels)) {
    strictEqual(plan(["--dev"], { RUST_LOG }).logThreshold, level, RUST_LOG);
  }
  const variables = { RUST_LOG: "debug", WALRUS_LOG_LEVEL: "error" };
  strictEqual(plan(["--dev", "--log-level", "warn"], variables).logThreshold, "warn");
  strictEqual(plan(["--dev"], variables).logThreshold, "error");
});

Deno.test("planServe() rejects invalid settings, and names them", () => {
  const refused: [string, RegExp, Record<string, string>?][] = [
    ["--dev --data-dir ./data", /omit --data-dir/],
    ["--dev --join h:1", /omit --join/],
    ["--node-id 1 --log-format xml", /text, json/],
    ["--node-id 0", /1 to 2147483647/],
    ["--node-id 1 --client-port 70000", /0 to 65535/],
    ["--node-id 1 --client-port 8o80", /client-port.*8o80/],
    ["--node-id 1 --raft-host a:1", /without a port/],
    ["--node-id 1 --join host", /HOST:PORT, for example db1:6000/],
    ["--node-id 1 --fsync often", /each, none, or an interval/],
    ["--node-id 1 --fsync 0ms", /each, none, or an interval/],
    // A message of this size could not be replicated, and would block its topic.
    ["--node-id 1 --config socket.request.max.bytes=16777217", /1024 to 16777216/],
    ["--node-id 1 --listen 80", /unknown option/],
    ["--node-id 1 --client-port 6000", /both 6000/],
    ["--node-id 1 --client-listener db1:8080", /--client-port and --client-listener are both 8080/],
    ["--node-id 1 --client-listener db1", /HOST:PORT/],
    ["--node-id 1 --client-listener 0.0.0.0:9094", /Can't advertise 0\.0\.0\.0/],
    ["--node-id 1 --client-advertise-host ::", /Can't advertise 0\.0\.0\.0 or ::/],
    ["--node-id 1 --num-partitions -1", /1 to 10000/],
    ["--node-id 1 --zone a/b", /letters, digits/],
    // Another node would connect to itself at this address.
    ["--node-id 1 --raft-host 0.0.0.0", /reach this node at 0\.0\.0\.0.*--raft-advertise-host/],
    ["--node-id 1 --raft-host ::", /--raft-advertise-host/],
    ["--node-id 1", /"0" for WALRUS_MAX_SEGMENT_ENTRIES/, { WALRUS_MAX_SEGMENT_ENTRIES: "0" }],
    ["--node-id 1", /"soon" for WALRUS_MONITOR_CHECK_MS/, { WALRUS_MONITOR_CHECK_MS: "soon" }],
    ["--node-id 1", /"5" for WALRUS_REPAIR_AFTER_MS/, { WALRUS_REPAIR_AFTER_MS: "5" }],
    ["--node-id 1 --config failure.timeout.ms=500", /failure\.timeout\.ms.*1000 to 30000/],
    [
      "--node-id 1 --config failure.timeout.ms=9000 --config repair.after.ms=9000",
      /repair\.after\.ms is 9000, but must exceed failure\.timeout\.ms, which is 9000/,
    ],
    ["--node-id 1 --config num.io.threads=9", /unsupported setting num\.io\.threads=9/],
    ["--node-id 1", /"loud" for WALRUS_LOG_LEVEL/, { WALRUS_LOG_LEVEL: "loud" }],
  ];
  for (const [args, message, environment] of refused) {
    throws(() => plan(args === "" ? [] : args.split(" "), environment), message, args);
  }
});

Deno.test("planServe() requires both the certificate and the key", () => {
  throws(() => plan(["--node-id", "1", "--tls-cert", "/c"]), /must be specified together/);
  throws(() => plan(["--node-id", "1", "--tls-key", "/k"]), /must be specified together/);
  throws(() => plan(["--node-id", "1", "--tls-ca", "/a"]), /requires --tls-cert and --tls-key/);
  const { tls } = plan(["--node-id", "1", "--tls-cert", "/c", "--tls-key", "/k"]);
  deepStrictEqual(tls, { certificate: "/c", key: "/k", authority: null });
});

Deno.test("planServe() reads the bucket and its settings", () => {
  const bucketOf = (url: string, environment = {}) => {
    const { bucket, config } = plan(["--node-id", "1", "--bucket", url], environment);
    return { ...bucket, ...config.clusterSettings };
  };
  deepStrictEqual(bucketOf("s3://backups/prod/"), {
    url: "s3://backups/prod",
    bytesPerSecond: Number.MAX_SAFE_INTEGER,
  });
  const set = {
    WALRUS_BACKUP_INTERVAL_MS: "2000",
    WALRUS_BACKUP_RETENTION_MS: "1h",
    WALRUS_BACKUP_BYTES_PER_SECOND: "3000000",
  };
  deepStrictEqual(bucketOf("file:///mnt/nas", set), {
    url: "file:///mnt/nas",
    bytesPerSecond: 3_000_000,
    "backup.interval.ms": "2000",
    "backup.retention.ms": "3600000",
  });
  throws(() => bucketOf("/mnt/a"), /or file:\/\/\/mnt\/a\./);
  throws(() => bucketOf("s3://backups/../a"), /such as s3:\/\/backups\/prod/);
  throws(
    () => bucketOf("s3://backups", { WALRUS_BACKUP_RETENTION_MS: "7 days" }),
    /expected an integer/,
  );
});

Deno.test("planServe() reads and validates topic defaults", () => {
  const settingsOf = (...values: string[]) =>
    plan(["--dev", ...values.flatMap((value) => ["--config", value])]).config.clusterSettings;
  deepStrictEqual(settingsOf("log.retention.ms=7d", "log.cleanup.policy="), {
    "log.retention.ms": "604800000",
    "log.cleanup.policy": "",
  });
  deepStrictEqual(settingsOf("message.max.bytes=2MiB", "socket.request.max.bytes=1MiB"), {
    "message.max.bytes": "2097152",
  });
});

Deno.test("planServe() reads -1 as no limit and 0 as a pause, for all rates", () => {
  const names = ["segment.move", "log.cleaner.io.max", "scrub", "backup"];
  for (const [text, rate] of [["-1", Number.MAX_SAFE_INTEGER], ["0", 0]]) {
    const flags = names.flatMap((name) => ["--config", `${name}.bytes.per.second=${text}`]);
    partialDeepStrictEqual(plan(["--dev", ...flags]).config, {
      moveBytesPerSecond: rate,
      compactionBytesPerSecond: rate,
      scrubBytesPerSecond: rate,
      backupBytesPerSecond: rate,
    });
  }
});
