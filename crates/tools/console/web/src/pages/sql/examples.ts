// Queries that are valid for a source. None of them changes anything.

import type { Source, Vocabulary } from "./sources";

export interface Example {
  title: string;
  sql: string;
}

export const follow = (source: Source, { quote, dialect }: Vocabulary): string => (dialect === "postgres" ? `SUBSCRIBE ${quote(source.name)};` : `SELECT * FROM ${quote(source.name)} EMIT CHANGES;`);

function counts(source: Source, { quote }: Vocabulary): Example[] {
  const column = source.columns?.find(({ type, is_key }) => !is_key && (type === "STRING" || type === "BOOLEAN"));
  if (!column || source.is_windowed || source.definition || source.type === "TABLE") return [];
  const [by, total] = [quote(column.name), column.name === "RECORDS" ? "TOTAL" : "RECORDS"];
  const counted = `COUNT(*) AS ${total}\nFROM ${quote(source.name)}`;
  // Only a topic can be aggregated by a pull query.
  const end = source.type === "TOPIC" ? `ORDER BY ${total} DESC\nLIMIT 10` : "EMIT CHANGES";
  return [
    { title: `Count by ${column.name}`, sql: `SELECT ${by}, ${counted}\nGROUP BY ${by}\n${end};` },
    { title: "Count per minute", sql: `SELECT ${by}, FROM_UNIXTIME(WINDOWSTART) AS MINUTE_START, ${counted}\nWINDOW TUMBLING (SIZE 1 MINUTE)\nGROUP BY ${by}\nEMIT CHANGES;` },
  ];
}

function standardCounts(source: Source, { quote }: Vocabulary): Example[] {
  const column = source.columns?.find(({ type, is_key }) => !is_key && (type === "text" || type === "boolean"));
  return column ? [{ title: `Count by ${column.name}`, sql: `SELECT ${quote(column.name)}, count(*)\nFROM ${quote(source.name)}\nGROUP BY 1\nORDER BY 2 DESC\nLIMIT 10;` }] : [];
}

export function examples(source: Source | undefined, vocabulary: Vocabulary): Example[] {
  if (!source) return [{ title: "List topics", sql: "SHOW TOPICS;" }, { title: "List functions", sql: "SHOW FUNCTIONS;" }];
  const isStandard = vocabulary.dialect === "postgres";
  const canPull = isStandard || (!source.definition && (source.type !== "TABLE" || source.is_materialized));
  return [
    ...(canPull ? [{ title: "Ten rows", sql: `SELECT * FROM ${vocabulary.quote(source.name)} LIMIT 10;` }] : []),
    { title: "Follow live", sql: follow(source, vocabulary) },
    ...(isStandard ? standardCounts : counts)(source, vocabulary),
  ];
}
