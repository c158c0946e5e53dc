// The choice of columns and decoders.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button, Icon, type IconName, Segmented } from "../../ui";
import type { View } from "./view";

/** The fields that the table view starts with. */
const FIRST_COLUMNS = 8;
const DECODERS = { auto: "Automatic", string: "String (UTF-8)", latin1: "String (Latin-1)", int16: "Short (16 bit)", int32: "Integer (32 bit)", int64: "Long (64 bit)", float: "Float", double: "Double", uuid: "UUID (16 bytes)", hex: "Hex", base64: "Base64", protobuf: "Protobuf (no schema)" };

function Dropdown({ text, icon, note, children }: { text: string; icon: IconName; note: number; children: ComponentChildren }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const host = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const dismiss = (event: Event): void => {
      if (!host.current?.contains(event.target as Node)) setOpen(false);
    };
    addEventListener("pointerdown", dismiss);
    addEventListener("focusin", dismiss);
    return () => {
      removeEventListener("pointerdown", dismiss);
      removeEventListener("focusin", dismiss);
    };
  }, []);
  const press = (event: KeyboardEvent): void => {
    if (event.key !== "Escape" || !isOpen) return;
    event.stopPropagation();
    setOpen(false);
    host.current?.querySelector("button")?.focus();
  };
  return (
    <div ref={host} class="dropdown" onKeyDown={press}>
      <button type="button" class="plain small" aria-label={text} aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <Icon name={icon} size={14} /><span class="wide">{text}</span>{note > 0 && <span class="note">{note}</span>}
      </button>
      {isOpen && <div class="dropdown-panel" role="group" aria-label={text}>{children}</div>}
    </div>
  );
}

export function toggleColumn({ columns, set }: View, path: string): void {
  set("column", columns.includes(path) ? columns.filter((other) => other !== path) : [...columns, path]);
}

export function Display({ view, paths }: { view: View; paths: string[] }): JSX.Element {
  const { columns, formats, set } = view;
  const all = [...new Set([...paths, ...columns])];
  const first = paths.filter((path) => path.startsWith("value")).slice(0, FIRST_COLUMNS);
  return (
    <>
      {(first.length > 0 || columns.length > 0) && <Segmented label="Layout" options={[["json", "JSON"], ["table", "Table"]]} value={columns.length > 0 ? "table" : "json"} onChange={(layout) => set("column", layout === "json" ? [] : columns.length > 0 ? columns : first)} />}
      <Dropdown text="Columns" icon="partitions" note={columns.length}>
        {all.length === 0 && <p class="quiet">JSON fields and headers can be columns. These records have none.</p>}
        {all.map((path) => <label key={path} class="check mono"><input type="checkbox" checked={columns.includes(path)} onChange={() => toggleColumn(view, path)} />{path}</label>)}
        {columns.length > 0 && <Button small onClick={() => set("column", [])}>Reset</Button>}
      </Dropdown>
      <Dropdown text="Decoders" icon="schema" note={[...formats].length}>
        {([["key_format", "Key decoder"], ["value_format", "Value decoder"]] as const).map(([name, label]) => (
          <div key={name} class="field">
            <label for={name}>{label}</label>
            <select id={name} value={formats.get(name) ?? "auto"} onChange={({ currentTarget: { value } }) => set(name, value === "auto" ? [] : [value])}>
              {Object.entries(DECODERS).map(([format, text]) => <option key={format} value={format}>{text}</option>)}
            </select>
          </div>
        ))}
        <p class="quiet">Automatic uses Schema Registry, then detects JSON, text or integers.</p>
      </Dropdown>
    </>
  );
}
