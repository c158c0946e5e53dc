// What a query can read: streams, tables, views and topics, with their columns.

import { useMemo } from "preact/hooks";
import { type Failure, get } from "../../ui";

export interface Field {
  name: string;
  type: string;
  is_key: boolean;
  /** Those of a struct. */
  fields: Field[];
}

/** Of a topic, only the name is known until it is described. */
export interface Source {
  name: string;
  type: "STREAM" | "TABLE" | "MATERIALIZED VIEW" | "VIEW" | "TOPIC";
  /** A view has one only if it is materialized. */
  topic?: string;
  /** The query of a view. */
  definition?: string;
  value_format?: string;
  is_windowed?: boolean;
  /** Whether it is a table that serves pull queries. */
  is_materialized?: boolean;
  columns?: Field[];
  /** The CREATE STREAM statement for a topic. */
  declaration?: string | null;
  /** Why a topic could not be described. */
  problem?: string;
}

export interface Names {
  keywords: string[];
  reserved: string[];
  functions: string[];
  topics: string[];
}

export interface Vocabulary {
  sources: Source[];
  keywords: string[];
  functions: string[];
  /** Quotes a name unless it reads the same without quotes. */
  quote: (name: string) => string;
  /** Adds the columns to a topic, from a cache unless `isFresh`. Never rejects. */
  describe: (source: Source, isFresh?: boolean) => Promise<Source>;
}

/** Describing a topic reads its records, or adds a denial to the audit log, so it is not done per keystroke. */
const CACHE_MS = 30_000;

export const quoted = (name: string): string => `\`${name.replaceAll("`", "``")}\``;

function cachedDescribe(): Vocabulary["describe"] {
  const cache = new Map<string, { described: Promise<Source>; until: number }>();
  return (source, isFresh) => {
    if (source.type !== "TOPIC") return Promise.resolve(source);
    const known = cache.get(source.name);
    if (known && !isFresh && Date.now() < known.until) return known.described;
    const described = get<Partial<Source>>(`sql/topics/${encodeURIComponent(source.name)}`).then(
      (details) => ({ ...source, ...details }),
      ({ status, message }: Failure) => ({ ...source, problem: status === 403 ? `Permission denied: the columns need Read on this topic. ${message}` : message }),
    );
    cache.set(source.name, { described, until: Date.now() + CACHE_MS });
    return described;
  };
}

export function useVocabulary(declared: Source[] | undefined, names: Names | undefined): Vocabulary {
  // A new stream may take the name that a cached declaration proposes.
  const describe = useMemo(cachedDescribe, [declared?.length]);
  return useMemo(() => {
    // In FROM, a stream or table hides the topic of its name.
    const taken = new Set(declared?.map(({ name }) => name));
    const topics = (names?.topics ?? []).filter((name) => !taken.has(name)).sort();
    return {
      sources: [...(declared ?? []), ...topics.map((name): Source => ({ name, type: "TOPIC", topic: name }))],
      keywords: [...new Set(names && [...names.reserved, ...names.keywords])],
      functions: names?.functions ?? [],
      quote: (name) => (names && /^[A-Z_][A-Z0-9_]*$/.test(name) && !names.reserved.includes(name) ? name : quoted(name)),
      describe,
    };
  }, [declared, names, describe]);
}
