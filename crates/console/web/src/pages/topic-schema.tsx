// A topic's Schema tab: the latest version of its key and value subjects.

import type { JSX } from "preact";
import { Json } from "../json";
import { Button, Card, EmptyState, to, useData, Waiting } from "../ui";

interface Version {
  subject: string;
  version: number;
  schemaType?: string;
  schema: string;
}

export function TopicSchema({ topic }: { topic: string }): JSX.Element {
  const path = (part: string): string => `registry/subjects/${encodeURIComponent(`${topic}-${part}`)}/versions/latest`;
  const loaded = [useData<Version>(path("value")), useData<Version>(path("key"))];
  const pending = loaded.find(({ data, error }) => !data && error?.status !== 404);
  if (pending) return <Waiting error={pending.error} />;
  const versions = loaded.flatMap(({ data }) => data ?? []);
  if (versions.length === 0) {
    return <Card flush><EmptyState icon="schema" title="No schema" actions={<Button icon="plus" href="/schemas?new=1">Register schema</Button>}>Schema Registry has no subject {topic}-value or {topic}-key.</EmptyState></Card>;
  }
  return (
    <div class="stack">
      {versions.map(({ subject, version, schemaType, schema }) => (
        <Card key={subject} title={`${subject}, version ${version}`} actions={<Button small href={to("schemas", subject)}>Open subject</Button>}>
          {schemaType === "PROTOBUF" ? <pre class="code" tabIndex={0}>{schema}</pre> : <Json text={schema} />}
        </Card>
      ))}
    </div>
  );
}
