// The Markdown that models write. Record contents can influence it, so it never becomes HTML, and
// links lead only to pages of this console.

import type { ComponentChildren, JSX } from "preact";

const INLINE = /`([^`]+)`|\*\*(.+?)\*\*|!?\[([^\]]*)\]\(([^)\s]*)\)/g;
const OWN_PAGE = /^\/(topics|groups|connectors|schemas|brokers)(\/(?!(\.|%2e)+$)[\w.%:-]+)?$/i;
const ITEM = /^\s*(?:[-*]|\d+\.)\s+/;

function inline(text: string): ComponentChildren {
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const { 0: whole, 1: code, 2: bold, 3: label, 4: url = "", index } of text.matchAll(INLINE)) {
    parts.push(text.slice(end, index), code ? <code>{code}</code> : bold ? <b>{inline(bold)}</b> : OWN_PAGE.test(url) ? <a href={url}>{inline(label || url)}</a> : `${label} (${url})`);
    end = index + whole.length;
  }
  return [...parts, text.slice(end)];
}

const kindOf = (line: string): string => (line.trim() === "" ? "blank" : ITEM.test(line) ? "list" : line.startsWith("|") ? "table" : /^#+ /.test(line) ? "heading" : "text");

function block(kind: string, lines: string[]): ComponentChildren {
  if (kind === "list") {
    const items = lines.map((line, at) => <li key={at}>{inline(line.replace(ITEM, ""))}</li>);
    const start = Number.parseInt(lines[0] ?? "");
    return Number.isNaN(start) ? <ul>{items}</ul> : <ol start={start}>{items}</ol>;
  }
  if (kind === "table") {
    const [head = [], ...rows] = lines.filter((line) => !/^[|\s:-]+$/.test(line)).map((line) => line.trim().replace(/^\||\|$/g, "").split("|").map((cell) => inline(cell.trim())));
    return <div class="chat-table" tabIndex={0}><table><thead><tr>{head.map((cell, at) => <th key={at}>{cell}</th>)}</tr></thead><tbody>{rows.map((row, at) => <tr key={at}>{row.map((cell, nth) => <td key={nth}>{cell}</td>)}</tr>)}</tbody></table></div>;
  }
  if (kind === "heading") return <p><b>{inline(lines.join(" ").replace(/#+ /g, ""))}</b></p>;
  return kind === "text" && <p>{inline(lines.join("\n"))}</p>;
}

function blocks(text: string): ComponentChildren {
  const groups: [string, string[]][] = [];
  for (const line of text.split("\n")) {
    const last = groups.at(-1);
    if (last?.[0] === kindOf(line)) last[1].push(line);
    else groups.push([kindOf(line), [line]]);
  }
  return groups.map(([kind, lines]) => block(kind, lines));
}

export function Markdown({ text }: { text: string }): JSX.Element {
  return <div class="chat-answer">{text.split(/^ *```.*$\n?/m).map((part, at) => (at % 2 === 1 ? <pre class="code" tabIndex={0}>{part.trimEnd()}</pre> : blocks(part)))}</div>;
}
