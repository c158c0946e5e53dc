// A Kafka cluster for tests: `const kafka = await start()`.
import { Cluster, type Settings } from "./cluster";
import { DevProcess } from "./process";

export { binaryPath } from "./binary";
export { OttlaError } from "./error";
export type { Fault, FaultAction, FaultMatch } from "./fault";
export type { Cluster, Settings };

export interface StartOptions {
  nodes?: 1 | 3;
  /** Topics to create, each as "NAME" or "NAME:PARTITIONS". */
  topics?: readonly string[];
  /** Broker settings. */
  overrides?: Settings;
  /** How long the start may take. The default is a minute. */
  timeoutMs?: number;
}

/** Starts a cluster, and resolves when a client can produce. It ends with this process at the latest. */
export async function start(options: StartOptions = {}): Promise<Cluster> {
  const { nodes = 1, topics = [], overrides = {}, timeoutMs = 60_000, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown) throw new TypeError(`unknown option ${unknown}: use nodes, topics, overrides or timeoutMs`);
  if (!Array.isArray(topics)) throw new TypeError('topics must be an array such as ["orders:3"]');
  const server = new DevProcess([
    `--nodes=${nodes}`,
    ...topics.map((topic) => `--topic=${topic}`),
    ...Object.entries(overrides).map(([name, value]) => `--override=${name}=${value}`),
  ]);
  return new Cluster(server, await server.waitReady(timeoutMs));
}
