#!/usr/bin/env node
const process = require("node:process");

try {
  require("./require_build.cjs");
} catch (error) {
  process.stderr.write(`walrus: ${error.message}\n`);
  process.exit(1);
}
import("../../../dist/git/walrus_server/launcher.js");
