// The `ottla dev` process, which runs for as long as this process holds its standard input open.
import { type ChildProcess, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { closeSync, fstatSync, openSync, readSync, unlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
// A test's fake timers replace the global functions.
import { clearTimeout, setTimeout } from "node:timers";
import { binaryPath } from "./binary";
import { OttlaError } from "./error";

const STOP_TIMEOUT_MS = 30_000;
const LOG_TAIL_BYTES = 64 * 1024;

/** The line that the server prints when it is ready. */
export interface Ready {
  bootstrap_servers: string;
  client_properties?: Record<string, string>;
  librdkafka_properties?: Record<string, string>;
  ca_file?: string;
  schema_registry_url: string;
  control_url: string;
  [key: `${string}_url`]: string | undefined;
  directory: string;
  pid: number;
  nodes: { id: number; address: string }[];
}

export class DevProcess {
  private readonly child: ChildProcess;
  private readonly log: number;
  /** Resolves when the process has ended: to the reason, or to undefined after a clean exit. */
  private readonly exited: Promise<string | undefined>;
  private finalLog?: string;
  private stopped?: Promise<void>;

  constructor(args: string[]) {
    const binary = binaryPath();
    this.log = openUnnamedFile();
    // Detached, the server can still clean up when the runner's process group is killed.
    // Jest gives each test a copy of process.env, which spawn would not see by default.
    this.child = spawn(binary, ["dev", ...args], {
      stdio: ["pipe", "pipe", this.log],
      detached: true,
      env: process.env,
    });
    this.exited = new Promise((resolve) => {
      this.child.on("error", (error) => resolve(error.message));
      this.child.on("exit", (code, signal) => resolve(code === 0 ? undefined : `exited with ${signal ?? code}`));
    });
  }

  /** Returns the server's addresses. After a failure, the process has ended. */
  async waitReady(timeoutMs: number): Promise<Ready> {
    let timer: NodeJS.Timeout | undefined;
    try {
      const line = await new Promise<string>((resolve, reject) => {
        // setTimeout would fire at once for a longer delay.
        const delayMs = Math.min(timeoutMs, 2 ** 31 - 1);
        timer = setTimeout(() => reject(new Error(`not ready within ${timeoutMs} ms`)), delayMs);
        void this.exited.then((reason) => reject(new Error(reason ?? "exited")));
        if (this.child.stdout) createInterface(this.child.stdout).once("line", resolve);
      });
      // A forgotten stop() must not keep Node.js alive.
      for (const handle of [this.child, this.child.stdin as Socket, this.child.stdout as Socket]) handle.unref();
      return JSON.parse(line) as Ready;
    } catch (error) {
      await this.end();
      throw new OttlaError(`ottla dev failed to start: ${(error as Error).message}\n${this.logs()}`);
    } finally {
      clearTimeout(timer);
    }
  }

  logs(): string {
    if (this.finalLog !== undefined) return this.finalLog;
    const tail = Buffer.alloc(LOG_TAIL_BYTES);
    const position = Math.max(0, fstatSync(this.log).size - tail.length);
    return tail.toString("utf8", 0, readSync(this.log, tail, { position }));
  }

  stop(): Promise<void> {
    this.stopped ??= this.end().then((reason) => {
      if (reason) throw new OttlaError(`ottla dev ${reason}\n${this.logs()}`);
    });
    return this.stopped;
  }

  private async end(): Promise<string | undefined> {
    this.child.ref();
    this.child.stdin?.destroy();
    const timer = setTimeout(() => this.child.kill("SIGKILL"), STOP_TIMEOUT_MS);
    const reason = await this.exited;
    clearTimeout(timer);
    this.finalLog = this.logs();
    closeSync(this.log);
    return reason;
  }
}

/** Unlike a pipe, a file does not block the server while a synchronous test blocks the event loop. */
function openUnnamedFile(): number {
  const path = join(tmpdir(), `ottla-${randomUUID()}.log`);
  const descriptor = openSync(path, "wx+", 0o600);
  unlinkSync(path);
  return descriptor;
}
