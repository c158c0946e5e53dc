// The subjects of Schema Registry.

import { useState } from "preact/hooks";
import { Button, type Column, EmptyState, Filter, forEach, FormDialog, go, Heading, plural, send, setQuery, Table, Tag, Title, to, useAddress, useFilter } from "../ui";
import { Register } from "./schemas/register";
import { type Schema, subjectApi, typeName, useSubjects, WaitingForRegistry } from "./schemas/registry";

const COLUMNS: Column<Schema>[] = [
  { id: "subject", title: "Subject", by: ({ subject }) => subject.toLowerCase(), show: ({ subject }) => <a class="name" href={to("schemas", subject)}>{subject}</a> },
  { id: "kind", title: "Type", by: typeName, show: (schema) => <Tag>{typeName(schema)}</Tag> },
  { id: "references", title: "References", number: true, wide: true, by: ({ references }) => references?.length ?? 0, show: ({ references }) => references?.length || <span class="quiet">–</span> },
  { id: "version", title: "Version", hint: "The latest version", number: true, by: ({ version }) => version, show: ({ version }) => version },
  { id: "id", title: "Schema ID", number: true, wide: true, by: ({ id }) => id, show: ({ id }) => id },
];

export function SchemasPage() {
  const { query } = useAddress();
  const [round, setRound] = useState(0);
  const [doomed, setDoomed] = useState<string[]>();
  const { subjects, error } = useSubjects(round);
  const rows = subjects ?? [];
  const shown = useFilter(rows, (schema) => `${schema.subject} ${typeName(schema)} ${schema.id}`);
  const register = <Button icon="plus" variant="main" onClick={() => setQuery({ new: "1" })}>Register schema</Button>;
  const empty = rows.length > 0 ? "No subject matches the filter." : <EmptyState icon="schema" title="No schemas yet" actions={register}>A schema defines the records of a topic, in Avro, Protobuf or JSON Schema. Serializers register theirs automatically.</EmptyState>;
  const closeDelete = () => {
    setDoomed(undefined);
    setRound(round + 1);
  };
  return (
    <>
      <Title><Heading text="Schemas" />{subjects && register}</Title>
      {subjects ? (
        <>
          <div class="tools"><Filter what="subjects" shown={shown.length} all={rows.length} /></div>
          <Table name="Subjects" columns={COLUMNS} rows={shown} id={({ subject }) => subject} sort="subject" empty={empty} onRowClick={({ subject }) => go(to("schemas", subject))}
            bulk={(selected) => <Button icon="trash" variant="danger" onClick={() => setDoomed(selected.map(({ subject }) => subject))}>Delete</Button>} />
        </>
      ) : <WaitingForRegistry error={error} />}
      {query.has("new") && <Register subject={query.get("subject") ?? ""} onClose={() => setQuery({ new: null, subject: null })} />}
      {doomed && (
        <FormDialog danger title={`Delete ${plural(doomed.length, "subject")}`} verb="Delete" action={() => forEach(doomed, (subject) => send("DELETE", subjectApi(subject)))} onClose={closeDelete} onDone={closeDelete}>
          <p>{doomed.slice(0, 10).join(", ")}{doomed.length > 10 && ", …"}</p>
          <p>This is a soft delete: existing records can still be deserialized.</p>
        </FormDialog>
      )}
    </>
  );
}
