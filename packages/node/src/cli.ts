#!/usr/bin/env node
// The `ottla` command: runs the binary, forwards signals to it, and exits with its status.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { binaryPath } from "./binary";

function fail(error: Error): never {
  console.error(`ottla: ${error.message}`);
  process.exit(1);
}

try {
  const child = spawn(binaryPath(), process.argv.slice(2), { stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
  child.on("error", fail);
  child.on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
} catch (error) {
  fail(error as Error);
}
