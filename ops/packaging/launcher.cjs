#!/usr/bin/env node
// Runs a binary from the npm package for this platform. The script is installed once for each
// command, under the command's name.
const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { basename } = require("node:path");

const command = basename(__filename, ".js");
const isWindows = process.platform === "win32";

/**
 * Prints an error and exits.
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(`${command}: ${message}`);
  process.exit(1);
}

/** @returns {string} The path of the command's binary. */
function findBinary() {
  if (isWindows && command === "nexus") {
    fail("a node cannot run on Windows: use nexus-client, or install nexus in WSL 2");
  }
  const { name, optionalDependencies } = require(`${__dirname}/../package.json`);
  const platform = `${isWindows ? "windows" : process.platform}-${process.arch}`;
  const dependency = `${name}-${platform}`;
  if (!(dependency in optionalDependencies)) {
    fail(`there is no package for ${platform}: build nexus from its source`);
  }
  try {
    return require.resolve(`${dependency}/bin/${command}${isWindows ? ".exe" : ""}`);
  } catch {
    const system = process.platform === "linux" ? ", on a system with glibc" : "";
    fail(`${dependency} is not installed: install ${name} again with --include=optional${system}`);
  }
}

const binary = findBinary();
const child = spawn(binary, process.argv.slice(2), { stdio: "inherit" });
// The terminal sends Ctrl-C to both processes.
process.on("SIGINT", () => {});
process.on("SIGTERM", () => child.kill("SIGTERM"));
child.on("error", (error) => fail(`cannot start ${binary}: ${error.message}`));
child.on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
