"use strict";

const fs = require("node:fs");
const path = require("node:path");

class GregorError extends Error {
  name = "GregorError";
}

/** Returns the path of gregor. The program is static, so one package serves glibc and musl. */
function findProgram() {
  if (process.env.GREGOR_BINARY) {
    return process.env.GREGOR_BINARY;
  }
  const platform = `${process.platform}-${process.arch}`;
  const name = `@gregorbroker/gregor-${platform}`;
  let folder;
  try {
    folder = path.dirname(require.resolve(`${name}/package.json`));
  } catch (cause) {
    const fix = `install the optional dependency ${name} if it exists, or set GREGOR_BINARY to a build of gregor`;
    throw new GregorError(`there is no gregor for ${platform}: ${fix}`, { cause });
  }
  const program = path.join(folder, process.platform === "win32" ? "gregor.exe" : "gregor");
  try {
    // The caches of CI servers may drop the mode.
    if (process.platform !== "win32" && (fs.statSync(program).mode & 0o100) === 0) {
      fs.chmodSync(program, 0o755);
    }
  } catch (cause) {
    throw startError(program, cause);
  }
  return program;
}

/**
 * @param {string} program
 * @param {unknown} cause
 */
function startError(program, cause) {
  return new GregorError(`cannot start ${program}: ${cause}; set GREGOR_BINARY to a gregor that may run here`);
}

module.exports = { GregorError, findProgram, startError };
