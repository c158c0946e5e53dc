// What a query can read: streams, tables, views and topics, with their columns.

import { useMemo } from "preact/hooks";
import { type Failure, get, useData } from "../../ui";

export type Dialect = "postgres" | "ksql";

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
  dialect: Dialect;
  sources: Source[];
  keywords: string[];
  functions: string[];
  /** Quotes a name unless it reads the same without quotes. */
  quote: (name: string) => string;
  /** Adds the columns to a source that has none, from a cache unless `isFresh`. Never rejects. */
  describe: (source: Source, isFresh?: boolean) => Promise<Source>;
}

/** Describing a topic reads its records, or adds a denial to the audit log, so it is not done per keystroke. */
const CACHE_MS = 30_000;

export const quoted = (name: string): string => `\`${name.replaceAll("`", "``")}\``;

/** The words that PostgreSQL reserves and ksqlDB does not. */
const RESERVED = /^(all|analy[sz]e|any|array|asc|a?symmetric|authorization|binary|both|check|collat(e|ion)|column|concurrently|constraint|cross|current_\w+|default|deferrable|desc|do|except|fetch|for|foreign|freeze|grant|ilike|initially|intersect|into|isnull|lateral|leading|localtime(stamp)?|natural|notnull|offset|only|order|outer|overlaps|placing|primary|references|returning|session_user|similar|some|table|tablesample|to|trailing|union|unique|user|using|variadic|verbose)$/;
const doubleQuoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** The response to a SHOW or DESCRIBE in standard SQL. */
interface Listing {
  output: { result: { rows?: [string, string, unknown][] } }[];
}

const listingPath = (sql: string): string => `sql/query?dialect=postgres&sql=${encodeURIComponent(sql)}`;

async function details(name: string, dialect: Dialect): Promise<Partial<Source>> {
  if (dialect === "ksql") return get<Partial<Source>>(`sql/topics/${encodeURIComponent(name)}`);
  const { output } = await get<Listing>(listingPath(`DESCRIBE ${doubleQuoted(name)}`));
  return { columns: (output[0]?.result.rows ?? []).map(([column, type, key]) => ({ name: column, type, is_key: key === true, fields: [] })) };
}

/** The catalog has ksqlDB's names and types. */
function inStandardSql(source: Source): Source {
  const folded = { ...source, name: /[a-z]/.test(source.name) ? source.name : source.name.toLowerCase() };
  delete folded.columns;
  return folded;
}

function cachedDescribe(dialect: Dialect): Vocabulary["describe"] {
  const cache = new Map<string, { described: Promise<Source>; until: number }>();
  return (source, isFresh) => {
    if (source.columns) return Promise.resolve(source);
    const known = cache.get(source.name);
    if (known && !isFresh && Date.now() < known.until) return known.described;
    const described = details(source.name, dialect).then(
      (found) => ({ ...source, ...found }),
      ({ status, message }: Failure) => ({ ...source, problem: status === 403 ? `Permission denied: the columns need Read on this topic. ${message}` : message }),
    );
    cache.set(source.name, { described, until: Date.now() + CACHE_MS });
    return described;
  };
}

export function useVocabulary(catalog: Source[] | undefined, names: Names | undefined, dialect: Dialect): Vocabulary {
  const { data: functions } = useData<Listing>(dialect === "postgres" ? listingPath("SHOW FUNCTIONS") : null);
  // A new stream may take the name that a cached declaration proposes.
  const describe = useMemo(() => cachedDescribe(dialect), [catalog?.length, dialect]);
  return useMemo(() => {
    const isStandard = dialect === "postgres";
    const declared = isStandard ? catalog?.map(inStandardSql) : catalog?.filter(({ type }) => type !== "VIEW");
    const isPlain = (name: string): boolean => (isStandard ? /^[a-z_][a-z0-9_]*$/.test(name) && !RESERVED.test(name) : /^[A-Z_][A-Z0-9_]*$/.test(name));
    // In FROM, a stream or table hides the topic of its name.
    const taken = new Set(declared?.map(({ name }) => name));
    const topics = (names?.topics ?? []).filter((name) => !taken.has(name)).sort();
    return {
      dialect,
      sources: [...(declared ?? []), ...topics.map((name): Source => ({ name, type: "TOPIC", topic: name }))],
      keywords: [...new Set(names && [...names.reserved, ...names.keywords])],
      functions: isStandard ? [...new Set(functions?.output[0]?.result.rows?.map(([name]) => name))] : (names?.functions ?? []),
      quote: (name) => (names && isPlain(name) && !names.reserved.includes(name.toUpperCase()) ? name : (isStandard ? doubleQuoted : quoted)(name)),
      describe,
    };
  }, [catalog, names, describe, dialect, functions]);
}
