// Finds the binary in the package of this platform.
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { OttlaError } from "./error";

/** Returns the binary that the variable OTTLA_BIN names, or else the packaged one. */
export function binaryPath(): string {
  if (process.env.OTTLA_BIN) return process.env.OTTLA_BIN;
  const name = `ottla-${process.platform}-${process.arch}`;
  const version = versionIn(join(__dirname, "..", "package.json"));
  const advice = `install the file ${name}-${version}.tgz, or set OTTLA_BIN`;
  let manifest: string;
  try {
    manifest = require.resolve(`${name}/package.json`);
  } catch (cause) {
    throw new OttlaError(`the binary for this platform is missing: ${advice}`, { cause });
  }
  const installed = versionIn(manifest);
  if (installed !== version) throw new OttlaError(`${name} has version ${installed}: ${advice}`);
  return join(dirname(manifest), "ottla");
}

function versionIn(manifest: string): string {
  return (JSON.parse(readFileSync(manifest, "utf8")) as { version: string }).version;
}
