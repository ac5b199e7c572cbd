require("./require_build.cjs");
module.exports = require("../../../dist/git/cjs/mod.js");

// Node.js reads the names for `import` from this text, before it runs the file.
// deno-lint-ignore no-constant-condition
if (false) {
  module.exports = {
    CorruptionError,
    DiskError,
    DiskFullError,
    ForeignDirectoryError,
    IllFormedTextError,
    LogClosedError,
    OutOfRangeError,
    StoreFailedError,
    TooLargeError,
    UnstableDiskError,
    Walrus,
  };
}
