"use strict";

const { spawn } = require("node:child_process");
const { createInterface } = require("node:readline");
const { GregorError, findProgram, startError } = require("./program.js");

const LOG_LINES = 40;

/** Exchanges lines with `gregor run`. It uses no timer, because tests often replace them. */
class Session {
  #child;
  /** @type {string[]} */
  #log = [];
  /** @type {((line?: string) => void)[]} the calls that wait for an answer, oldest first */
  #waiting = [];
  /** @type {string | undefined} why the process has ended */
  #ending;
  /** @type {Promise<void>} */
  #ended;
  #closed = false;

  /** @param {string[]} flags */
  constructor(flags) {
    const program = findProgram();
    // Jest gives each test file its own process.env.
    const child = spawn(program, ["run", ...flags], { env: process.env, windowsHide: true });
    this.#child = child;
    child.on("error", (cause) => (this.#ending ??= startError(program, cause).message));
    child.stdin.on("error", () => {}); // the event "close" follows, with the cause
    createInterface(child.stdout).on("line", (line) => this.#waiting.shift()?.(line));
    createInterface(child.stderr).on("line", (line) => (this.#log = [...this.#log, line].slice(-LOG_LINES)));
    this.#ended = new Promise((resolve) => {
      child.on("close", (status, signal) => {
        this.#ending ??= `gregor exited with status ${status ?? signal}; its log ends with:\n${this.log}`;
        this.#waiting.splice(0).forEach((answer) => answer());
        resolve();
      });
    });
  }

  get log() {
    return this.#log.join("\n");
  }

  /** @param {object} request */
  async request(request) {
    if (this.#closed || this.#ending) {
      throw this.#endedError();
    }
    this.#child.stdin.write(JSON.stringify(request) + "\n");
    return await this.read();
  }

  /** Returns the next line of the program. */
  async read() {
    /** @type {string | undefined} */
    const line = await new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#updateReferences();
    });
    this.#updateReferences();
    if (line === undefined) {
      throw this.#endedError();
    }
    const answer = JSON.parse(line);
    if (answer.error) {
      throw new GregorError(answer.error);
    }
    return answer;
  }

  async close() {
    const hasFailed = !this.#closed && Boolean(this.#child.exitCode || this.#child.signalCode);
    this.#closed = true;
    this.#updateReferences();
    this.#child.kill();
    await this.#ended; // the log ends when the data is deleted
    if (hasFailed) {
      throw new GregorError(this.#ending);
    }
  }

  #endedError() {
    return new GregorError(this.#closed ? "the cluster is closed" : this.#ending);
  }

  /** An idle cluster does not keep Node.js running, so a test that fails before `close` does not hang. */
  #updateReferences() {
    const method = this.#closed || this.#waiting.length > 0 ? "ref" : "unref";
    this.#child[method]();
    for (const pipe of this.#child.stdio) {
      /** @type {Partial<import("node:net").Socket>} */ (pipe)[method]?.();
    }
  }
}

module.exports = { Session };
