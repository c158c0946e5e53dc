// The list of records. A row unfolds in place.

import { type ComponentChildren, Fragment, type JSX } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { highlight } from "../../json";
import { inline, type JsonValue } from "../../json-value";
import { Button, exact, Icon, setQuery, time, utc } from "../../ui";
import { Detail } from "./detail";
import { fieldsOf, historyLink, jsonOf, recordId, type RecordLine, type Shown, withoutColors } from "./record";
import type { View } from "./view";

const PREVIEW_CHARS = 260;

function Preview({ shown }: { shown: Shown }): JSX.Element {
  if (shown.kind === "null" || shown.text === "") return <span class="quiet">{shown.kind === "null" ? "null" : "empty"}</span>;
  const json = jsonOf(shown);
  const text = (json && !shown.is_cut ? inline(json) : shown.text).slice(0, PREVIEW_CHARS);
  return (
    <span class={shown.kind === "binary" ? "quiet" : undefined}>
      {shown.problem && <span class="warn" title={shown.problem}><Icon name="alert" size={13} /> </span>}
      {json ? highlight(text, "json") : withoutColors(text)}
    </span>
  );
}

function FieldCell({ value, isTruncated }: { value: JsonValue | undefined; isTruncated: boolean }): JSX.Element {
  if (!value) return <td class="mono quiet" title={isTruncated ? "Not within the first 8 KiB; open the record" : undefined}>{isTruncated && "…"}</td>;
  const text = ("text" in value ? value.text : inline(value)).slice(0, PREVIEW_CHARS);
  return <td class={`mono field-cell ${value.kind === "word" ? "quiet" : ""}`} title={text.length > 30 ? text : undefined}>{text}</td>;
}

function Row({ record, columns, isOpen, history }: { record: RecordLine; columns: string[]; isOpen: boolean; history: string | undefined }): JSX.Element {
  return useMemo(() => {
    const id = recordId(record);
    const stamp = time(record.time_ms);
    const click = (event: MouseEvent): void => {
      if ((event.target as Element).closest("a")) return;
      const isSelecting = getSelection()?.isCollapsed === false && !(event.target as Element).closest("button");
      if (!isSelecting) setQuery({ record: isOpen ? null : id });
    };
    return (
      <tr class={isOpen ? "record-row open" : "record-row"} onClick={click}>
        <td class="time" title={utc(record.time_ms)}>
          <button type="button" aria-expanded={isOpen}><Icon name={isOpen ? "expand" : "next"} size={14} /><span><span class="wide quiet">{stamp.slice(0, -12)}</span>{stamp.slice(-12)}</span></button>
        </td>
        <td class="wide number">{record.partition}</td>
        <td class="wide number">{exact(record.offset)}</td>
        <td class="mono key">{history ? <a href={history} title="Show the history of this key"><Preview shown={record.key} /></a> : <Preview shown={record.key} />}</td>
        {columns.map((path) => <FieldCell key={path} value={fieldsOf(record).get(path)} isTruncated={record.value.is_cut === true && path.startsWith("value")} />)}
        <td class="mono value"><Preview shown={record.value} /></td>
      </tr>
    );
  }, [record, isOpen, history, columns.join("\n")]);
}

interface RecordTableProps {
  topic: string;
  records: RecordLine[];
  /** The ID of the unfolded record. */
  open: string | null;
  view: View;
  onEdit: ((record: RecordLine) => void) | undefined;
}

export function RecordTable({ topic, records, open, view, onEdit }: RecordTableProps): JSX.Element {
  const { columns } = view;
  const body = useRef<HTMLTableSectionElement>(null);
  /** Where the open row was on the screen before a step, and which button made it. */
  const anchor = useRef<{ top: number; label: string | undefined } | undefined>(undefined);
  const at = records.findIndex((record) => recordId(record) === open);
  const openRow = (): HTMLElement | null | undefined => body.current?.querySelector("tr.open");
  const step = (by: number, label?: string): void => {
    const next = at < 0 ? undefined : records[at + by];
    if (!next) return;
    anchor.current = { top: openRow()?.getBoundingClientRect().top ?? 0, label };
    setQuery({ record: recordId(next) });
  };
  useLayoutEffect(() => {
    const row = openRow();
    if (row && anchor.current) {
      // The next record takes the place of the last one, so that the button stays under the pointer.
      scrollBy(0, row.getBoundingClientRect().top - anchor.current.top);
      (body.current?.querySelector<HTMLElement>(`[aria-label="${anchor.current.label}"]:enabled`) ?? row.querySelector("button"))?.focus({ preventScroll: true });
    }
    anchor.current = undefined;
  }, [open]);
  const press = (event: KeyboardEvent): void => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (by === undefined || at < 0 || (event.target as Element).closest(".code, [role=menu], dialog")) return;
    event.preventDefault();
    step(by);
  };
  const detail = (record: RecordLine): ComponentChildren => (
    <tr class="record-detail gap">
      <td colSpan={5 + columns.length}>
        <Detail topic={topic} id={recordId(record)} listed={record} view={view} onEdit={onEdit}>
          <Button icon="collapse" small label="Previous record" disabled={at === 0} onClick={() => step(-1, "Previous record")} />
          <Button icon="expand" small label="Next record" disabled={at === records.length - 1} onClick={() => step(1, "Next record")} />
        </Detail>
      </td>
    </tr>
  );
  return (
    <div class="records-scroll">
      <table class={columns.length > 0 ? "records with-columns" : "records"} aria-label="Records" onKeyDown={press}>
        <thead>
          <tr>
            <th scope="col" class="time">Timestamp</th>
            <th scope="col" class="wide number">Partition</th>
            <th scope="col" class="wide number">Offset</th>
            <th scope="col" class="key">Key</th>
            {columns.map((path) => <th key={path} scope="col" title={path}>{path.replace(/^value\./, "")}</th>)}
            <th scope="col">Value</th>
          </tr>
        </thead>
        <tbody ref={body}>
          {records.map((record, index) => <Fragment key={recordId(record)}><Row record={record} columns={columns} isOpen={index === at} history={historyLink(topic, record.key, view.formats)} />{index === at && detail(record)}</Fragment>)}
        </tbody>
      </table>
    </div>
  );
}
