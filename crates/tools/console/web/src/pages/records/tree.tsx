// A JSON value as a tree whose fields can become filters and columns.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { inline, type JsonValue } from "../../json-value";
import { Button, copyText, Icon, plural } from "../../ui";
import { toggleColumn } from "./display";
import { childPath } from "./record";
import type { View } from "./view";

/** Members that are shown before "more". */
const MEMBERS_STEP = 100;
/** Deeper or larger values start collapsed. */
const OPEN_DEPTH = 3;
const OPEN_MEMBERS = 20;
/** A longer value does not fit into a filter. */
const FILTER_CHARS_MAX = 300;

export function Scalar({ value }: { value: JsonValue }): JSX.Element {
  return <span class={value.kind === "string" ? "json-text" : `json-${value.kind}`}>{inline(value)}</span>;
}

/** Buttons that filter by a field, show it as a column, or copy it. */
export function FieldActions({ path, value, view, hasColumn }: { path: string; value: JsonValue & { text: string }; view: View; hasColumn: boolean }): JSX.Element {
  const filter = `${path} = ${inline(value)}`;
  return (
    <span class="field-actions">
      {value.text.length <= FILTER_CHARS_MAX && <Button icon="filter" variant="plain" small label={`Filter by ${path}`} onClick={() => view.set("filter", [...new Set([...view.filters, filter])])} />}
      {hasColumn && <Button icon="partitions" variant="plain" small label={`${view.columns.includes(path) ? "Remove" : "Add"} column ${path}`} onClick={() => toggleColumn(view, path)} />}
      <Button icon="copy" variant="plain" small label={`Copy ${path}`} onClick={() => void copyText(value.text)} />
    </span>
  );
}

interface NodeProps {
  name?: string;
  value: JsonValue;
  path: string;
  depth: number;
  isInArray: boolean;
  view: View;
}

export function Tree({ name, value, path, depth, isInArray, view }: NodeProps): JSX.Element {
  const isArray = value.kind === "array";
  const members = value.kind === "object" ? value.entries : isArray ? value.items.map((item, at): [string, JsonValue] => [String(at), item]) : [];
  const [isOpen, setOpen] = useState(depth === 0 || (depth <= OPEN_DEPTH && members.length <= OPEN_MEMBERS));
  const [shown, setShown] = useState(MEMBERS_STEP);
  const label = name !== undefined && <><span class="json-name">{name}</span><span class="quiet">: </span></>;
  if (members.length === 0) {
    return <div class="tree-line"><span>{label}<Scalar value={value} /></span>{"text" in value && <FieldActions path={path} value={value} view={view} hasColumn={!isInArray && depth > 0} />}</div>;
  }
  const children = isOpen && (
    <div class={depth > 0 ? "tree-members" : undefined}>
      {/* Without an index, a filter matches any element of an array. */}
      {members.slice(0, shown).map(([key, member], at) => <Tree key={at} name={key} value={member} path={isArray ? path : childPath(path, key)} depth={depth + 1} isInArray={isInArray || isArray} view={view} />)}
      {members.length > shown && <div class="tree-line"><button type="button" class="link" onClick={() => setShown(shown * 5)}>{members.length - shown} more</button></div>}
    </div>
  );
  return (
    <>
      {depth > 0 && (
        <button type="button" class="tree-toggle" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          <Icon name={isOpen ? "expand" : "next"} size={13} /><span>{label}<span class="quiet">{isArray ? `[${plural(members.length, "item")}]` : `{${plural(members.length, "field")}}`}</span></span>
        </button>
      )}
      {children}
    </>
  );
}
