// Kafka Connect's types, and what the connector pages share.

import type { JSX } from "preact";
import { member, parseJson } from "../../json-value";
import { Card, EmptyState, type Failure, State, type Tone, Waiting } from "../../ui";

export type Config = Record<string, string>;

export interface Plugin {
  class: string;
  type: string;
  /** Only Ottla's workers send these. */
  title?: string;
  summary?: string;
  tested_with?: string;
  example?: Config;
}

export interface Task {
  id: number;
  state: string;
  worker_id: string;
  trace?: string;
}

export interface Status {
  type: string;
  connector: Omit<Task, "id">;
  tasks: Task[];
  /** `built-in`, `java` or the URL of an attached cluster, if the worker has more than one runtime. */
  runtime?: string;
  runtime_reason?: string;
  /** The settings that have no effect. */
  warnings?: string[];
  /** The cause for each table without which the tasks go on. */
  failed_tables?: Record<string, string>;
}

/** Lacks the jars' classes until they are scanned. */
export const PLUGINS = "connect/connector-plugins?connectorsOnly=true&expand=about&wait=2";
export const connectorApi = (name: string): string => `connect/connectors/${encodeURIComponent(name)}`;

/** Ottla keeps a task running while it retries, with the reason as its trace. */
export const taskState = ({ state, trace }: Omit<Task, "id">): string => (state === "RUNNING" && trace ? "RETRYING" : state);

/** The worst state of a connector and its tasks. */
export function stateOf({ connector, tasks }: Status): string {
  const states = [connector, ...tasks].map(taskState);
  return ["FAILED", "RETRYING"].find((state) => states.includes(state)) ?? connector.state;
}

const TONES: Record<string, Tone> = { RUNNING: "good", FAILED: "bad", RETRYING: "warn", UNASSIGNED: "warn" };

export function StateBadge({ state }: { state: string }): JSX.Element {
  return <State tone={TONES[state] ?? "quiet"}>{state.charAt(0) + state.slice(1).toLowerCase()}</State>;
}

/** The consumer group of a sink. */
export const groupOf = (name: string, config: Config): string => config["consumer.override.group.id"] ?? `connect-${name}`;

const SECRET_KEY = /password|secret|token|credential|private\.key|api\.key|account\.key|sasl\.jaas|user\.info|authorization|connection\.string/i;

/** A value as it may be shown on the screen. References such as `${file:…}` are not secret. */
export function masked(key: string, value: string | null): string {
  if (value === null) return "null";
  if (SECRET_KEY.test(key) && !/^(\$\{[^}]*\}|true|false|)$/.test(value)) return "••••••••";
  return value.replace(/(:\/\/[^/:@]*:)[^/]*@/g, "$1••••@").replace(/(password=|authorization:)[^&;|]*/gi, "$1••••");
}

/** The body of a request that creates the connector. */
export function toJson({ name, ...config }: Config, isMasked = false): string {
  const entries = Object.entries(config).map(([key, value]) => [key, isMasked ? masked(key, value) : value]);
  return JSON.stringify({ name, config: Object.fromEntries(entries) as Config }, null, 2);
}

/** Reads `{"name":…,"config":{…}}` or a flat config. */
export function fromJson(text: string): Config {
  const whole = parseJson(text);
  const settings = member(whole, "config") ?? whole;
  if (settings?.kind !== "object") throw new Error("Expected a valid JSON object with the connector's settings.");
  const name = member(whole, "name");
  const config: Config = name?.kind === "string" ? { name: name.text } : {};
  for (const [key, value] of settings.entries) {
    if (!("text" in value)) throw new Error(`${key} must be a string, a number or a boolean.`);
    if (value.kind !== "word" || value.text !== "null") config[key] = value.text;
  }
  if (!config["connector.class"]) throw new Error("connector.class is missing.");
  return config;
}

/** Until Kafka Connect has answered, or why it does not. */
export function WaitingForConnect({ error }: { error: Failure | undefined }): JSX.Element {
  if (error?.status !== 503) return <Waiting error={error} />;
  return (
    <Card flush>
      <EmptyState icon="connector" title="Kafka Connect is not reachable" command="ottla console --bootstrap-server HOST:9092 --connect http://HOST:8083">
        {error.message}. If Kafka Connect runs elsewhere, set <code>console.connect.url</code> on the node, or pass the URL of a worker:
      </EmptyState>
    </Card>
  );
}
