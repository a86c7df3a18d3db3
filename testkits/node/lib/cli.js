#!/usr/bin/env node
"use strict";
// Runs the program for `npx gregor` and for the scripts of a package.json.

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { isatty } = require("node:tty");
const { findProgram, startError } = require("./program.js");

/** @param {unknown} error */
function fail(error) {
  console.error(`gregor: ${error instanceof Error ? error.message : error}`);
  process.exit(1);
}

try {
  const program = findProgram();
  const child = spawn(program, process.argv.slice(2), { stdio: "inherit" });
  child.on("error", (cause) => fail(startError(program, cause)));
  child.on("exit", (status, signal) => {
    if (signal === "SIGINT") {
      // After any exit status, bash would go on with its script.
      process.removeAllListeners(signal).kill(process.pid, signal);
    }
    process.exit(signal ? 128 + constants.signals[signal] : status);
  });
  process.on("SIGTERM", () => child.kill("SIGTERM"));
  process.on("SIGINT", () => {
    const isFromTerminal = process.platform === "win32" || [0, 1, 2].some(isatty); // it reaches the program too
    if (!isFromTerminal) {
      child.kill("SIGINT");
    }
  });
  if (process.argv[2] === "run") {
    // gregor run ends with its parent, but sees only this process.
    const parent = process.ppid;
    setInterval(() => process.ppid !== parent && child.kill("SIGTERM"), 200);
  }
} catch (error) {
  fail(error);
}
