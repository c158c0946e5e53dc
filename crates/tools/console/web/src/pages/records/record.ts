// Records as the API sends them, and the paths to their fields.

import { type JsonValue, parseJson } from "../../json-value";
import { to } from "../../ui";

export interface Shown {
  kind: string;
  text: string;
  size: number;
  schema_id?: number;
  subject?: string;
  version?: number;
  /** The name of a Protobuf message. */
  message?: string;
  is_cut?: boolean;
  problem?: string;
}

export interface RecordLine {
  partition: number;
  offset: number;
  time_ms: number;
  key: Shown;
  value: Shown;
  headers: [string, Shown][];
}

/** The longest filter that the API accepts. */
const FILTER_BYTES_MAX = 2048;

export type Part = "key" | "value";

export const recordId = ({ partition, offset }: RecordLine): string => `${partition}-${offset}`;
export const topicApi = (topic: string): string => `topics/${encodeURIComponent(topic)}`;

export function recordApi(topic: string, id: string): string {
  const [partition = "", offset = ""] = id.split("-").map(encodeURIComponent);
  return `${topicApi(topic)}/partitions/${partition}/records/${offset}`;
}

/** The URL of a record, with the records that follow it. */
export function recordLink(topic: string, partition: number | string, offset: number | string): string {
  return `${to("topics", topic)}?from=offset&partition=${partition}&at=${offset}&record=${partition}-${offset}`;
}

/** The URL of all records with this key, in the same decoders. A key that is null or cut off has none. */
export function historyLink(topic: string, key: Shown, formats: URLSearchParams): string | undefined {
  if (key.kind === "null" || key.is_cut) return undefined;
  const filter = `key is ${key.text.includes('"') && !key.text.includes("'") ? `'${key.text}'` : JSON.stringify(key.text)}`;
  if (new TextEncoder().encode(filter).length > FILTER_BYTES_MAX) return undefined;
  return `${to("topics", topic)}?${new URLSearchParams([["filter", filter], ...formats]).toString()}`;
}

const parsed = new WeakMap<Shown, JsonValue | undefined>();

export function jsonOf(shown: Shown): JsonValue | undefined {
  if (!parsed.has(shown)) {
    const mayBeJson = ["json", "string", "protobuf"].includes(shown.kind) || shown.schema_id !== undefined;
    parsed.set(shown, mayBeJson ? parseJson(shown.text, shown.is_cut) : undefined);
  }
  return parsed.get(shown);
}

/** The path of an object's field, in the syntax of filters. */
export function childPath(parent: string, name: string): string {
  return /^[^\s.[\]=!<>"'()]+$/.test(name) ? `${parent}.${name}` : `${parent}[${JSON.stringify(name)}]`;
}

export function headerPath(name: string): string {
  return /^[\w-]+(\.[\w-]+)*$/.test(name) ? `headers.${name}` : childPath("headers", name);
}

const FIELDS_MAX = 300;
const flattened = new WeakMap<RecordLine, Map<string, JsonValue>>();

/** The fields of a record by path. An array is one field. */
export function fieldsOf(record: RecordLine): Map<string, JsonValue> {
  const known = flattened.get(record);
  if (known) return known;
  const fields = new Map<string, JsonValue>();
  const add = (path: string, value: JsonValue | undefined): void => {
    if (value?.kind === "object") value.entries.forEach(([name, member]) => add(childPath(path, name), member));
    else if (value && path !== "key" && path !== "value") fields.set(path, value);
  };
  add("value", jsonOf(record.value));
  add("key", jsonOf(record.key));
  for (const [name, { kind, text }] of record.headers) fields.set(headerPath(name), kind === "null" ? { kind: "word", text: "null" } : { kind: "string", text });
  flattened.set(record, fields);
  return fields;
}

/** The paths that occur in the first records, in their order. */
export function pathsOf(records: RecordLine[]): string[] {
  const paths = [...new Set(records.slice(0, 100).flatMap((record) => [...fieldsOf(record).keys()]))];
  const rank = (path: string): number => ["value", "key", "headers"].findIndex((root) => path.startsWith(root));
  return paths.sort((a, b) => rank(a) - rank(b)).slice(0, FIELDS_MAX);
}

/** Removes the color codes of terminals, which log lines often have. */
export const withoutColors = (text: string): string => text.split("\u001b").map((part, at) => (at === 0 ? part : part.replace(/^(\[[\d;]*m)?/, (code) => (code ? "" : "␛")))).join("");
