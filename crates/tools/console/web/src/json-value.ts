// Parses and prints JSON without turning numbers into doubles, so that long ones stay exact.

export type JsonValue =
  | { kind: "object"; entries: [string, JsonValue][] }
  | { kind: "array"; items: JsonValue[] }
  /** The text of a string is unescaped. */
  | { kind: "string" | "number" | "word"; text: string };

const DEPTH_MAX = 100;
const TOKEN = /\s*("[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)/y;

/** Returns undefined for invalid JSON. Of a truncated text it returns the complete fields. */
export function parseJson(text: string, isTruncated = false): JsonValue | undefined {
  let at = 0;
  let root: JsonValue | undefined;
  const next = (): string => {
    TOKEN.lastIndex = at;
    const token = TOKEN.exec(text)?.[1];
    // A truncated text may end within a number.
    if (token === undefined || (isTruncated && /^[-\d]/.test(token) && /^[.eE+-]*$/.test(text.slice(TOKEN.lastIndex, TOKEN.lastIndex + 3)))) throw new SyntaxError();
    at = TOKEN.lastIndex;
    return token;
  };
  const members = (close: string, member: (token: string) => void): void => {
    let token = next();
    if (token === close) return;
    for (;;) {
      member(token);
      token = next();
      if (token === close) return;
      if (token !== ",") throw new SyntaxError();
      token = next();
    }
  };
  const read = (token: string, depth: number, add: (value: JsonValue) => void): void => {
    if (depth > DEPTH_MAX || /^[}\],:]/.test(token)) throw new SyntaxError();
    if (token === "[") {
      const items: JsonValue[] = [];
      add({ kind: "array", items });
      members("]", (first) => read(first, depth + 1, (value) => items.push(value)));
    } else if (token === "{") {
      const entries: [string, JsonValue][] = [];
      add({ kind: "object", entries });
      members("}", (name) => {
        if (!name.startsWith('"') || next() !== ":") throw new SyntaxError();
        read(next(), depth + 1, (value) => entries.push([JSON.parse(name) as string, value]));
      });
    } else if (token.startsWith('"')) add({ kind: "string", text: JSON.parse(token) as string });
    else add({ kind: /^[tfn]/.test(token) ? "word" : "number", text: token });
  };
  try {
    read(next(), 0, (value) => (root = value));
    return text.slice(at).trim() === "" ? root : undefined;
  } catch {
    return isTruncated ? root : undefined;
  }
}

/** JSON on one line. */
export function inline(value: JsonValue): string {
  if (value.kind === "object") return `{${value.entries.map(([name, member]) => `${JSON.stringify(name)}: ${inline(member)}`).join(", ")}}`;
  if (value.kind === "array") return `[${value.items.map(inline).join(", ")}]`;
  return value.kind === "string" ? JSON.stringify(value.text) : value.text;
}

function indented(value: JsonValue, indent: string, width: number): string {
  if (value.kind !== "object" && value.kind !== "array") return inline(value);
  const line = width > 0 && indent.length > 2 ? inline(value) : undefined;
  if (line !== undefined && indent.length + line.length <= width) return line;
  const inner = `${indent}  `;
  const [open, close] = value.kind === "object" ? "{}" : "[]";
  const lines = value.kind === "object"
    ? value.entries.map(([name, member]) => `${JSON.stringify(name)}: ${indented(member, inner, width)}`)
    : value.items.map((item) => indented(item, inner, width));
  return lines.length === 0 ? `${open}${close}` : `${open}\n${inner}${lines.join(`,\n${inner}`)}\n${indent}${close}`;
}

/** Indents JSON; nested values of up to `width` characters stay on one line. Other text is unchanged. */
export function pretty(text: string, width = 0): string {
  const value = parseJson(text);
  return value ? indented(value, "", width) : text;
}

export function member(value: JsonValue | undefined, name: string): JsonValue | undefined {
  return value?.kind === "object" ? value.entries.findLast(([key]) => key === name)?.[1] : undefined;
}
