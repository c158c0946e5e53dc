// Syntax colors for JSON and Protobuf that is only shown.

import type { ComponentChildren, JSX } from "preact";
import { pretty } from "./json-value";

export type Language = "json" | "protobuf" | "text";

/** Longer text is shown without colors. */
const COLORED_MAX = 200_000;
const STRING = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`;
const TOKENS = {
  json: new RegExp(String.raw`(?<comment>^//.*)|(?<name>${STRING}(?=\s*:))|(?<text>${STRING}?)|(?<number>-?\d[\d.eE+-]*)|(?<word>true|false|null)`, "g"),
  protobuf: new RegExp(String.raw`(?<comment>//.*)|(?<text>${STRING})|\b(?:(?<number>\d+)|(?<name>syntax|edition|package|import|option|message|enum|oneof|repeated|optional|required|reserved|extend|service|rpc|map)|(?<word>double|float|[su]?int(?:32|64)|s?fixed(?:32|64)|bool|string|bytes))\b`, "g"),
};

export function highlight(text: string, language: Language): ComponentChildren {
  if (language === "text" || text.length > COLORED_MAX) return text;
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const { 0: token, index, groups = {} } of text.matchAll(TOKENS[language])) {
    const kind = Object.keys(groups).find((name) => groups[name] !== undefined);
    parts.push(text.slice(end, index), <span class={kind === "comment" ? "quiet" : `json-${kind}`}>{token}</span>);
    end = index + token.length;
  }
  return [...parts, text.slice(end)];
}

export function Json({ text }: { text: string }): JSX.Element {
  return <pre class="code" tabIndex={0}>{highlight(pretty(text), "json")}</pre>;
}
