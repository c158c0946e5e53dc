// What the record browser shows. The URL holds all of it; columns and decoders are also remembered per topic.

import { useState } from "preact/hooks";
import { currentPath, go, useAddress } from "../../ui";

type Remembered = "column" | "key_format" | "value_format";

export interface View {
  from: string;
  /** The offset or timestamp to start at. */
  at: string;
  until: string;
  limit: number;
  filters: string[];
  columns: string[];
  /** The decoders, as query parameters. */
  formats: URLSearchParams;
  /** All parameters that select and decode records. */
  query: URLSearchParams;
  /** Whether a search, a filter or a time range leaves records out. */
  isNarrowed: boolean;
  set: (name: Remembered | "filter", values: string[]) => void;
}

export const LIMIT = 50;
const HOUR_MS = 3_600_000;

function stored(key: string): URLSearchParams {
  try {
    return new URLSearchParams(localStorage.getItem(key) ?? "");
  } catch {
    return new URLSearchParams();
  }
}

function replaced(query: URLSearchParams, name: string, values: string[]): string {
  query.delete(name);
  for (const value of values) query.append(name, value);
  return query.toString();
}

export function useView(topic: string): View {
  const url = useAddress().query;
  const [hourAgo] = useState(() => String(Date.now() - HOUR_MS));
  const key = `ottla.records.${topic}`;
  const remembered = (name: Remembered): string[] => (url.has(name) ? url : stored(key)).getAll(name);
  const from = url.get("from") ?? "latest";
  const at = url.get("at") ?? (from === "time" ? hourAgo : "0");
  const until = from === "time" ? (url.get("until") ?? "") : "";
  const filters = url.getAll("filter");
  const formats = new URLSearchParams((["key_format", "value_format"] as const).flatMap((name) => remembered(name).map((value) => [name, value])));
  const given = { from, at: from === "time" || from === "offset" ? at : "", until, partition: url.get("partition") ?? "", search: url.get("search") ?? "" };
  const query = new URLSearchParams([...Object.entries(given).filter(([, value]) => value !== ""), ...filters.map((filter) => ["filter", filter]), ...formats]);
  const set: View["set"] = (name, values) => {
    try {
      if (name !== "filter") localStorage.setItem(key, replaced(stored(key), name, values));
    } catch {
      // Storage is disabled: the URL still has the choice.
    }
    const search = replaced(new URLSearchParams(location.search), name, values);
    go(currentPath() + (search && `?${search}`), true);
  };
  return { from, at, until, limit: Number(url.get("limit")) || LIMIT, filters, columns: remembered("column"), formats, query, isNarrowed: filters.length > 0 || given.search !== "" || until !== "", set };
}
