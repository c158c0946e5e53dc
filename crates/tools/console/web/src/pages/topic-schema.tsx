// A topic's Schema tab: the latest version of its key and value subjects.

import type { JSX } from "preact";
import { Button, Card, EmptyState, Tag, to, useData } from "../ui";
import { languageOf, type Schema, subjectApi, textOf, typeName, WaitingForRegistry } from "./schemas/registry";
import { References, Source } from "./schemas/source";

function PartSchema({ title, subject, schema }: { title: string; subject: string; schema: Schema | undefined }): JSX.Element {
  if (!schema) {
    const register = <Button icon="plus" href={`/schemas?new=1&subject=${encodeURIComponent(subject)}`}>Register {title.toLowerCase()} schema</Button>;
    return <Card flush title={title}><EmptyState icon="schema" title={`No ${title.toLowerCase()} schema`} actions={register}>Schema Registry has no subject {subject}.</EmptyState></Card>;
  }
  const page = to("schemas", subject);
  return (
    <Card flush title={title} actions={<><Tag>{typeName(schema)}</Tag><a href={page}>{subject} v{schema.version}</a><Button small href={`${page}?ask=new`}>New version</Button></>}>
      <Source text={textOf(schema)} language={languageOf(schema.schemaType)} />
      {schema.references && schema.references.length > 0 && <div class="source-footer"><b>References</b><References references={schema.references} /></div>}
    </Card>
  );
}

export function TopicSchema({ topic }: { topic: string }): JSX.Element {
  const value = useData<Schema>(`${subjectApi(`${topic}-value`)}/versions/latest`);
  const key = useData<Schema>(`${subjectApi(`${topic}-key`)}/versions/latest`);
  const pending = [value, key].find(({ data, error }) => !data && error?.status !== 404);
  if (pending) return <WaitingForRegistry error={pending.error} />;
  return (
    <div class="topic-schemas">
      <PartSchema title="Value" subject={`${topic}-value`} schema={value.data} />
      <PartSchema title="Key" subject={`${topic}-key`} schema={key.data} />
    </div>
  );
}
