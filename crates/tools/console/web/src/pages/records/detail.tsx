// One record with its key, value and headers.

import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { Json } from "../../json";
import { pretty } from "../../json-value";
import { Button, bytes, copyText, exact, FormDialog, Icon, Menu, Notice, Segmented, send, Tag, time, to, toast, Trouble, urlOf, useData, useNames, utc } from "../../ui";
import type { Produced } from "../produce";
import { headerPath, jsonOf, type Part, recordApi, recordId, type RecordLine, recordLink, type Shown, withoutColors } from "./record";
import { FieldActions, Tree } from "./tree";
import type { View } from "./view";

const KINDS: Record<string, string> = { json: "JSON", text: "String", string: "String", latin1: "Latin-1", binary: "Bytes", avro: "Avro", protobuf: "Protobuf", "json schema": "JSON Schema", uuid: "UUID" };
/** Headers in which a dead letter names its topic. */
const ORIGIN_HEADERS = ["__connect.errors.topic", "kafka_dlt-original-topic", "x-original-topic"];

function kindOf({ kind, size }: Shown): string {
  return kind === "number" ? `Int${size * 8}` : (KINDS[kind] ?? kind.charAt(0).toUpperCase() + kind.slice(1));
}

/** The bytes of a detected integer as a floating-point number, if that looks like one that somebody wrote. */
function asFloat({ kind, size, text }: Shown): number | undefined {
  if (kind !== "number") return undefined;
  const data = new DataView(new ArrayBuffer(8));
  if (size === 8) data.setBigInt64(0, BigInt(text));
  else data.setInt32(0, Number(text));
  const value = size === 8 ? data.getFloat64(0) : Number(data.getFloat32(0).toPrecision(7));
  return Math.abs(value) > 1e-6 && Math.abs(value) < 1e12 ? value : undefined;
}

function PartView({ part, shown, api, view }: { part: Part; shown: Shown; api: string; view: View }): JSX.Element {
  const [layout, setLayout] = useState<"tree" | "text">("tree");
  const title = part === "key" ? "Key" : "Value";
  if (shown.kind === "null") return <div role="group" aria-label={title}><div class="part-title"><b>{title}</b><span class="quiet">{part === "key" ? "null" : "null (tombstone)"}</span></div></div>;
  const json = shown.is_cut ? undefined : jsonOf(shown);
  const float = asFloat(shown);
  const floatFormat = shown.size === 8 ? "double" : "float";
  return (
    <div role="group" aria-label={title}>
      <div class="part-title">
        <b>{title}</b>
        <Tag>{kindOf(shown)}</Tag>
        {shown.subject !== undefined ? <a href={`${to("schemas", shown.subject)}?version=${shown.version}`} title={`Schema ID ${shown.schema_id}`}>{shown.subject} v{shown.version}</a> : shown.schema_id !== undefined && <span class="quiet">Schema ID {shown.schema_id}</span>}
        <span class="quiet">{bytes(shown.size)}{shown.is_cut && ", truncated here"}</span>
        <span class="spacer" />
        {part === "value" && json && !("text" in json) && <Segmented label="Value layout" options={[["tree", "Tree"], ["text", "JSON"]]} value={layout} onChange={setLayout} />}
        {!shown.is_cut && <Button icon="copy" variant="plain" small label={`Copy ${part}`} onClick={() => void copyText(json ? pretty(shown.text) : shown.text)} />}
        <a class="button plain small square" href={`/api/${api}/${part}`} download aria-label={`Download ${part}`} title="Download the raw bytes"><Icon name="download" size={14} /></a>
      </div>
      {shown.problem && <Notice tone="warn">{shown.problem}</Notice>}
      {json && layout === "text" ? <Json text={shown.text} /> : (
        <div class="code tree" tabIndex={0}>
          {json ? <Tree value={json} path={part} depth={0} isInArray={false} view={view} /> : (
            <div class="tree-line">
              <span>{withoutColors(shown.text) || <span class="quiet">empty</span>}</span>
              {shown.kind !== "binary" && !shown.is_cut && <FieldActions path={part} value={{ kind: "string", text: shown.text }} view={view} hasColumn={false} />}
            </div>
          )}
        </div>
      )}
      {shown.kind === "binary" && !shown.problem && <p class="quiet"><button type="button" class="link" onClick={() => view.set(`${part}_format`, ["protobuf"])}>Decode as Protobuf</button></p>}
      {float !== undefined && <p class="quiet">As a {floatFormat}, these bytes are {float}. <button type="button" class="link" onClick={() => view.set(`${part}_format`, [floatFormat])}>Decode as {floatFormat}</button></p>}
    </div>
  );
}

function Headers({ headers, view }: { headers: RecordLine["headers"]; view: View }): JSX.Element {
  return (
    <div role="group" aria-label="Headers">
      <div class="part-title"><b>Headers</b><span class="quiet">{headers.length || "none"}</span></div>
      {headers.length > 0 && (
        <div class="code tree" tabIndex={0}>
          {headers.map(([name, { kind, text, is_cut }], at) => (
            <div key={at} class="tree-line">
              <span><span class="json-name">{name}</span><span class="quiet">: </span>{kind === "null" ? <span class="json-word">null</span> : text}{is_cut && "…"}</span>
              {kind !== "null" && !is_cut && <FieldActions path={headerPath(name)} value={{ kind: "string", text }} view={view} hasColumn />}
            </div>
          ))}
        </div>
      )}
    </div>
  );
}

function Resend({ api, initial, onClose }: { api: string; initial: string; onClose: () => void }): JSX.Element {
  const [topic, setTopic] = useState(initial);
  const topics = useNames("topics", topic);
  const action = async (): Promise<void> => {
    const sent = await send<{ partition: number; offset: number }>("POST", `${api}/copies`, { topic });
    toast(`Produced to ${topic}, partition ${sent.partition}, offset ${sent.offset}`);
  };
  return (
    <FormDialog title="Resend record" verb="Resend" action={action} onClose={onClose} onDone={onClose}>
      <p>The key, value and headers are produced again byte for byte, with a new timestamp. In the topic that it came from, the record keeps its partition.</p>
      <label>Target topic<input required list="resend-topics" value={topic} onInput={(event) => setTopic(event.currentTarget.value)} /></label>
      <datalist id="resend-topics">{topics.map((name) => <option key={name} value={name} />)}</datalist>
    </FormDialog>
  );
}

async function produceTombstone(api: string): Promise<void> {
  const { partition, also = [], warning } = await send<Produced>("POST", `${api}/copies`, { tombstone: true });
  const others = also.map((at) => ` and ${at.partition}`).join("");
  toast(`Produced a tombstone to partition ${partition}${others}`);
  if (warning) toast(`Warning: ${warning}`, "bad");
}

function Tombstone({ api, partition, onClose }: { api: string; partition: number; onClose: () => void }): JSX.Element {
  return (
    <FormDialog title="Produce tombstone" verb="Produce tombstone" danger action={() => produceTombstone(api)} onClose={onClose} onDone={onClose}>
      <p>This record's key is produced to partition {partition} with a null value. In a compacted topic, any other partition that has the key gets one too, which deletes all records with the key.</p>
    </FormDialog>
  );
}

interface DetailProps {
  topic: string;
  id: string;
  /** The record as the list has it, perhaps truncated. */
  listed?: RecordLine;
  view: View;
  onEdit: ((record: RecordLine) => void) | undefined;
  /** Navigation buttons. */
  children: ComponentChildren;
}

export function Detail({ topic, id, listed, view, onEdit, children }: DetailProps): JSX.Element {
  const api = recordApi(topic, id);
  const { data, error } = useData<RecordLine>(!listed || listed.key.is_cut || listed.value.is_cut ? `${api}?${view.formats}` : null);
  const [isResending, setResending] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  // A reader of dead letters may be a writer of another topic.
  const mayResend = useData<{ write: boolean }>(onEdit ? null : "permissions?topic=*").data?.write ?? onEdit !== undefined;
  const record = data ?? listed;
  const header = (names: string[]): string | undefined => record?.headers.find(([name]) => names.includes(name))?.[1].text;
  const queue = header(["__dlq.errors.group"]);
  const origin = header(ORIGIN_HEADERS);
  const [originPartition, originOffset] = [header(["__connect.errors.partition"]), header(["__connect.errors.offset"])].map((text) => /^\d+$/.exec(text ?? "")?.[0]);
  return (
    <div class="record" role="group" aria-label={`Record ${id}`}>
      <div class="record-bar">
        {record && <span class="record-position">Partition <b>{record.partition}</b> Offset <b>{exact(record.offset)}</b> <span title={utc(record.time_ms)}>Timestamp <b>{time(record.time_ms)}</b></span></span>}
        <span class="spacer" />
        {record && origin && originPartition && originOffset && <Button small href={recordLink(origin, originPartition, originOffset)}>Original record</Button>}
        {queue && <Button small href={to("queues", queue, "dead-letters")}>Redrive in its queue</Button>}
        {record && (
          <Menu small label="Record actions" text="Actions" items={[
            { label: "Copy link", icon: "copy", onSelect: () => void copyText(urlOf(recordLink(topic, record.partition, record.offset))) },
            ...(onEdit ? [{ label: "Edit and produce", icon: "edit" as const, onSelect: (): void => onEdit(record) }] : []),
            ...(mayResend ? [{ label: "Resend to a topic", icon: "producer" as const, onSelect: (): void => setResending(true) }] : []),
            ...(onEdit && record.key.kind !== "null" ? [{ label: "Produce tombstone", icon: "trash" as const, danger: true, onSelect: (): void => setDeleting(true) }] : []),
          ]} />
        )}
        {children}
      </div>
      <Trouble error={error} />
      {record && (
        <div key={recordId(record)} class="record-parts">
          <PartView part="value" shown={record.value} api={api} view={view} />
          <div><PartView part="key" shown={record.key} api={api} view={view} /><Headers headers={record.headers} view={view} /></div>
        </div>
      )}
      {isDeleting && record && <Tombstone api={api} partition={record.partition} onClose={() => setDeleting(false)} />}
      {isResending && <Resend api={api} initial={origin ?? topic} onClose={() => setResending(false)} />}
    </div>
  );
}
