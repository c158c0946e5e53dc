import "./schemas.css";
import { useState } from "preact/hooks";
import { Failure, send, useData } from "../api";
import { go, setQuery, to, useAddress } from "../address";
import { difference } from "../difference";
import { Json, pretty } from "../json";
import { Destroy, Dialog, Facts, Filter, Heading, Title, Trouble, useAction, useFilter, Waiting } from "../parts";
import { Table, type Column } from "../table";

interface Schema {
  subject: string;
  version: number;
  id: number;
  schemaType?: string;
  schema: string;
}

const kind = ({ schemaType }: Schema) => ({ JSON: "JSON Schema", PROTOBUF: "Protobuf" })[schemaType ?? ""] ?? "Avro";
const text = (schema: Schema) => (schema.schemaType === "PROTOBUF" ? schema.schema : pretty(schema.schema));

const COLUMNS: Column<Schema>[] = [
  { id: "subject", title: "Subject", by: ({ subject }) => subject.toLowerCase(), show: ({ subject }) => <a class="name" href={to("schemas", subject)}>{subject}</a> },
  { id: "kind", title: "Kind", by: kind, show: kind },
  { id: "version", title: "Latest version", number: true, by: ({ version }) => version, show: ({ version }) => version },
  { id: "id", title: "Id", number: true, wide: true, by: ({ id }) => id, show: ({ id }) => id },
];

function Absent({ error }: { error: Failure }) {
  if (error.status !== 503) return <Trouble error={error} />;
  return (
    <div class="empty">
      <p>There is no schema registry here. A node has one unless its settings say otherwise; for another cluster, name it:</p>
      <pre class="code">ottla console --bootstrap-server HOST:9092 --schema-registry http://HOST:8081</pre>
      <p class="quiet">{error.message}</p>
    </div>
  );
}

const EXAMPLE = `{
  "type": "record",
  "name": "Order",
  "fields": [
    { "name": "id", "type": "long" },
    { "name": "item", "type": "string" }
  ]
}`;

function Register({ subject, latest, onClose }: { subject: string; latest?: Schema | undefined; onClose: () => void }) {
  const [name, setName] = useState(subject);
  const [type, setType] = useState(latest?.schemaType ?? "AVRO");
  const [schema, setSchema] = useState(latest ? text(latest) : EXAMPLE);
  const [verdict, setVerdict] = useState<{ is_compatible: boolean; messages?: string[] }>();
  const { run, isBusy, problem } = useAction();
  const body = { schema, schemaType: type };
  const check = () => run(async () => setVerdict(await send("POST", `registry/compatibility/subjects/${encodeURIComponent(name)}/versions/latest?verbose=true`, body)));
  const submit = async (event: Event) => {
    event.preventDefault();
    if (await run(() => send("POST", `registry/subjects/${encodeURIComponent(name)}/versions`, body))) {
      onClose();
      go(to("schemas", name));
    }
  };
  return (
    <Dialog title={latest ? "New version" : "New schema"} onClose={onClose}>
      <form onSubmit={submit}>
        {!latest && (
          <>
            <label>Subject<input required value={name} placeholder="orders-value" onInput={(event) => setName(event.currentTarget.value)} /></label>
            <p class="quiet">Values of the topic <b>orders</b> have the subject <b>orders-value</b>.</p>
            <label>
              Kind
              <select value={type} onChange={(event) => setType(event.currentTarget.value)}>
                <option value="AVRO">Avro</option><option value="JSON">JSON Schema</option><option value="PROTOBUF">Protobuf</option>
              </select>
            </label>
          </>
        )}
        <label>
          Schema
          <textarea rows={16} spellcheck={false} value={schema} onInput={(event) => { setSchema(event.currentTarget.value); setVerdict(undefined); }} />
        </label>
        {verdict && (verdict.is_compatible ? <p class="told" role="status">It fits: applications with the latest version go on working.</p> : (
          <div class="trouble" role="alert">It does not fit the latest version:<ul>{(verdict.messages ?? []).map((message) => <li key={message}>{message}</li>)}</ul></div>
        ))}
        {problem && <p class="trouble" role="alert">{problem}</p>}
        <div class="buttons">
          <button type="submit" class="main" disabled={isBusy}>Save</button>
          {latest && <button type="button" disabled={isBusy} onClick={() => void check()}>Check</button>}
          <button type="button" onClick={onClose}>Cancel</button>
        </div>
      </form>
    </Dialog>
  );
}

export function SchemasPage() {
  const { query } = useAddress();
  const { data, error } = useData<Schema[]>("registry/schemas?latestOnly=true");
  const rows = data ?? [];
  const shown = useFilter(rows, ({ subject }) => subject);
  return (
    <>
      <Title>
        <Heading text="Schemas" />
        {data && <button type="button" class="main" onClick={() => setQuery({ new: "1" }, false)}>New schema</button>}
      </Title>
      {data ? (
        <>
          <div class="tools"><Filter what="subjects" shown={shown.length} all={rows.length} /></div>
          <Table name="Schemas" columns={COLUMNS} rows={shown} id={({ subject }) => subject} sort="subject" empty={rows.length > 0 ? "No subject has such a name." : "There are no schemas yet. With one, applications agree on what records look like."} />
        </>
      ) : error ? <Absent error={error} /> : <Waiting error={undefined} />}
      {query.get("new") === "1" && <Register subject="" onClose={() => setQuery({ new: null })} />}
    </>
  );
}

const LEVELS = ["BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"];

function Compatibility({ subject }: { subject: string }) {
  const path = `registry/config/${encodeURIComponent(subject)}`;
  const { data, reload } = useData<{ compatibilityLevel: string }>(`${path}?defaultToGlobal=true`);
  const { run, problem } = useAction();
  const change = async (compatibility: string) => {
    await run(() => send("PUT", path, { compatibility }));
    reload();
  };
  return (
    <>
      <select aria-label="Compatibility" value={data?.compatibilityLevel ?? ""} onChange={(event) => void change(event.currentTarget.value)}>
        {LEVELS.map((level) => <option key={level} value={level}>{level.toLowerCase().replace("_", " ")}</option>)}
      </select>
      {problem && <span class="trouble">{problem}</span>}
    </>
  );
}

export function SchemaPage({ subject }: { subject: string }) {
  const { query } = useAddress();
  const path = `registry/subjects/${encodeURIComponent(subject)}`;
  const { data: versions, error } = useData<number[]>(`${path}/versions`);
  const latest = versions?.[versions.length - 1];
  const version = Number(query.get("version") ?? latest);
  const before = versions?.[versions.indexOf(version) - 1];
  const compared = Number(query.get("with") ?? before);
  const { data: schema } = useData<Schema>(latest ? `${path}/versions/${version}` : null);
  const { data: other } = useData<Schema>(latest && compared ? `${path}/versions/${compared}` : null);
  const above = <a href="/schemas">Schemas</a>;
  if (!versions || !schema) return <><Title above={above}><Heading text={subject} /></Title>{error ? <Absent error={error} /> : <Waiting error={undefined} />}</>;
  const topic = subject.replace(/-(value|key)$/, "");
  const close = () => setQuery({ ask: null });
  return (
    <>
      <Title above={above}>
        <Heading text={subject} />
        <button type="button" class="main" onClick={() => setQuery({ ask: "new" })}>New version</button>
        <button type="button" class="danger" onClick={() => setQuery({ ask: "delete" })}>Delete</button>
      </Title>
      <Facts
        facts={[
          { name: "Kind", value: kind(schema) },
          { name: "Id", value: schema.id },
          { name: "New versions must be", value: <Compatibility subject={subject} /> },
          ...(topic === subject ? [] : [{ name: "Topic", value: <a href={to("topics", topic)}>{topic}</a> }]),
        ]}
      />
      <div class="tools">
        <label>Version <select value={String(version)} onChange={(event) => setQuery({ version: event.currentTarget.value, with: null })}>{versions.map((known) => <option key={known} value={String(known)}>{known}{known === latest ? " (latest)" : ""}</option>)}</select></label>
        {versions.length > 1 && (
          <label>compared with <select value={other ? String(compared) : ""} onChange={(event) => setQuery({ with: event.currentTarget.value })}><option value="0">nothing</option>{versions.filter((known) => known !== version).map((known) => <option key={known} value={String(known)}>{known}</option>)}</select></label>
        )}
      </div>
      {other ? (
        <pre class="code difference" tabIndex={0} aria-label={`Changes from version ${compared} to ${version}`}>
          {difference(text(other), text(schema)).map(({ sign, line }, at) => <div key={at} class={sign === "+" ? "added" : sign === "-" ? "removed" : ""}>{sign} {line}</div>)}
        </pre>
      ) : schema.schemaType === "PROTOBUF" ? <pre class="code" tabIndex={0}>{schema.schema}</pre> : <Json text={schema.schema} />}
      {query.get("ask") === "new" && <Register subject={subject} latest={schema} onClose={close} />}
      {query.get("ask") === "delete" && <Destroy title="Delete the schema" name={subject} what="Applications can no longer write with it. Records that exist can still be read." verb="Delete schema" action={() => send("DELETE", path)} onClose={close} onDone={() => go("/schemas")} />}
    </>
  );
}
