// Registers a schema under a new subject, or a new version of one.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Editor } from "../../editor";
import { Button, Dialog, Failure, go, Notice, Segmented, send, to, toast, useAction } from "../../ui";
import { Incompatible } from "./incompatible";
import { languageOf, type Reference, type Schema, type SchemaType, subjectApi, textOf, TYPES, useSubjects } from "./registry";
import { Diff } from "./source";

const TEMPLATES: Record<SchemaType, string> = {
  AVRO: '{\n  "type": "record",\n  "name": "Order",\n  "fields": [\n    {"name": "id", "type": "long"},\n    {"name": "item", "type": "string"}\n  ]\n}',
  JSON: '{\n  "type": "object",\n  "title": "Order",\n  "properties": {\n    "id": {"type": "integer"},\n    "item": {"type": "string"}\n  },\n  "additionalProperties": false\n}',
  PROTOBUF: 'syntax = "proto3";\n\nmessage Order {\n  int64 id = 1;\n  string item = 2;\n}',
};
const REFERENCE_NAMES: Record<SchemaType, string> = { AVRO: "Full name of the type", JSON: "URL in $ref", PROTOBUF: "Imported file" };

interface Verdict {
  is_compatible: boolean;
  messages?: string[];
}

/** The jobs that would lose a field. `unknown` says why they cannot be listed. */
interface Impact {
  breaks: { kind: string; name: string; change: string }[];
  unknown?: string;
}

const isHarmless = (impact: Impact): boolean => impact.breaks.length === 0 && impact.unknown === undefined;

function Breaks({ impact }: { impact: Impact }): JSX.Element {
  return (
    <Notice tone="bad">
      <b>{impact.unknown === undefined ? "This version breaks jobs that read the topic" : "This version may break jobs that read the topic"}</b>
      <ul class="reasons">
        {impact.unknown !== undefined && <li>{impact.unknown}</li>}
        {impact.breaks.map(({ kind, name, change }, at) => <li key={at}>{kind} {name}: the schema {change}</li>)}
      </ul>
    </Notice>
  );
}

function ReferenceRows({ type, references, onChange }: { type: SchemaType; references: Reference[]; onChange: (references: Reference[]) => void }): JSX.Element {
  const { subjects = [] } = useSubjects();
  return (
    <>
      {references.map((reference, at) => {
        const change = (changed: Partial<Reference>): void => onChange(references.with(at, { ...reference, ...changed }));
        const choose = (subject: string): void => change({ subject, version: subjects.find((known) => known.subject === subject)?.version ?? reference.version });
        return (
          <div key={at} class="reference-row">
            <input aria-label={`Reference ${at + 1} name`} required placeholder={REFERENCE_NAMES[type]} value={reference.name} onInput={(event) => change({ name: event.currentTarget.value })} />
            <input aria-label={`Reference ${at + 1} subject`} required placeholder="Subject" list="subjects" value={reference.subject} onInput={(event) => choose(event.currentTarget.value)} />
            <input aria-label={`Reference ${at + 1} version`} required type="number" min="-1" title="Version" value={Number.isNaN(reference.version) ? "" : reference.version} onInput={(event) => change({ version: event.currentTarget.valueAsNumber })} />
            <Button icon="trash" variant="plain" label={`Remove reference ${at + 1}`} onClick={() => onChange(references.toSpliced(at, 1))} />
          </div>
        );
      })}
      <datalist id="subjects">{subjects.map(({ subject }) => <option key={subject} value={subject} />)}</datalist>
    </>
  );
}

interface RegisterProps {
  subject: string;
  /** The version to start from. */
  base?: Schema;
  onClose: () => void;
  onDone?: () => void;
}

export function Register({ subject, base, onClose, onDone }: RegisterProps): JSX.Element {
  const [name, setName] = useState(subject);
  const [draft, setDraft] = useState({ schemaType: base?.schemaType ?? "AVRO", schema: base ? textOf(base) : TEMPLATES.AVRO, references: base?.references ?? [] });
  const [showsDiff, setShowsDiff] = useState(false);
  const [verdict, setVerdict] = useState<Verdict>();
  const [impact, setImpact] = useState<Impact>();
  const { run, isBusy, problem } = useAction();
  const { schemaType, schema, references } = draft;
  const change = (changed: Partial<typeof draft>): void => {
    setDraft((before) => ({ ...before, ...changed }));
    setVerdict(undefined);
    setImpact(undefined);
  };
  // Against all versions that the subject's compatibility level covers.
  const check = (): Promise<Verdict> => send<Verdict>("POST", `registry/compatibility/subjects/${encodeURIComponent(name)}/versions?verbose=true`, draft);
  const spares = async (): Promise<boolean> => {
    const found = await send<Impact>("POST", "schema-impact", { subject: name, ...draft });
    setImpact(isHarmless(found) ? undefined : found);
    return isHarmless(found);
  };
  const review = async (): Promise<void> => {
    const found = await check();
    setVerdict(found.is_compatible && !(await spares()) ? undefined : found);
  };
  const register = async (): Promise<void> => {
    try {
      const { id } = await send<{ id: number }>("POST", `${subjectApi(name)}/versions`, draft);
      toast(id === base?.id ? "The schema is unchanged" : `Registered schema ID ${id}`);
      go(to("schemas", name), base !== undefined);
      onDone?.();
    } catch (error) {
      const explained = error instanceof Failure && error.status === 409 ? await check() : undefined;
      if (explained?.is_compatible !== false) throw error;
      setVerdict(explained);
    }
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    setVerdict(undefined);
    void run(async () => {
      if (await spares()) await register();
      else {
        // The registry would reject it anyway, which matters more.
        const found = await check();
        if (!found.is_compatible) setVerdict(found);
      }
    });
  };
  return (
    <Dialog large title={base ? `New version of ${subject}` : "Register schema"} onClose={onClose}>
      <form class="register" onSubmit={submit}>
        {!base && (
          <div class="field">
            <label for="subject">Subject</label>
            <input id="subject" required autofocus={subject === ""} value={name} placeholder="orders-value" onInput={(event) => { setName(event.currentTarget.value); change({}); }} />
            <small>By default, serializers look for TOPIC-value and TOPIC-key.</small>
          </div>
        )}
        <div class="tools">
          {base
            ? <Segmented label="View" options={[["edit", "Edit"], ["diff", `Changes from v${base.version}`]]} value={showsDiff ? "diff" : "edit"} onChange={(view) => setShowsDiff(view === "diff")} />
            : <Segmented label="Schema type" options={Object.entries(TYPES) as [SchemaType, string][]} value={schemaType} onChange={(type) => change({ schemaType: type, schema: schema === TEMPLATES[schemaType] ? TEMPLATES[type] : schema })} />}
          <span class="spacer" />
          {schemaType !== "PROTOBUF" && !showsDiff && <Button icon="schema" variant="plain" small onClick={() => change({ schema: textOf(draft) })}>Format</Button>}
          <Button icon="plus" variant="plain" small onClick={() => change({ references: [...references, { name: "", subject: "", version: 1 }] })}>Add reference</Button>
        </div>
        <div hidden={showsDiff}><Editor label="Schema" language={languageOf(schemaType)} rows={13} value={schema} onChange={(text) => change({ schema: text })} /></div>
        {showsDiff && base && <div class="card"><Diff before={textOf(base)} after={textOf(draft)} language={languageOf(schemaType)} /></div>}
        {references.length > 0 && <fieldset><legend>References</legend><ReferenceRows type={schemaType} references={references} onChange={(changed) => change({ references: changed })} /></fieldset>}
        {verdict && (verdict.is_compatible ? <Notice tone="good">The schema is compatible.</Notice> : <Incompatible messages={verdict.messages ?? []} />)}
        {impact && !verdict && <Breaks impact={impact} />}
        {problem && <Notice tone="bad">{problem}</Notice>}
        <div class="buttons">
          <Button submit variant="main" disabled={isBusy}>Register</Button>
          {base && <Button disabled={isBusy} onClick={() => void run(review)}>Check compatibility</Button>}
          {impact && !verdict && <Button variant="danger" disabled={isBusy} onClick={() => void run(register)}>Register anyway</Button>}
          <Button onClick={onClose}>Cancel</Button>
        </div>
      </form>
    </Dialog>
  );
}
