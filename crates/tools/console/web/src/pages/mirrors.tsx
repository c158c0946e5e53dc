// Mirror links.

import type { JSX } from "preact";
import { bytes, Card, type Column, Command, count, duration, EmptyState, Facts, Heading, Notice, State, Table, Title, to, Trouble, useData, Waiting } from "../ui";

interface MirrorTopic {
  name: string;
  partitions: number;
  lag_records: number;
  lag_ms: number;
  is_first_copy: boolean;
  is_recreated: boolean;
  stopped_partitions: number[];
}

type Phase = "starting" | "mirroring" | "paused" | "promoting" | "stopping" | "promoted" | "failed_over" | "reversed";

interface Link {
  name: string;
  source: string;
  phase: Phase;
  options: { throttle: number | null };
  lag_records: number;
  lag_ms: number;
  groups: number;
  topics: MirrorTopic[];
  problems: string[];
  not_copied: string[];
  waiting_for: string | null;
}

interface Mirrors {
  failure: string | null;
  links: Link[];
}

const PHASES: Record<Phase, string> = {
  starting: "Starting",
  mirroring: "Mirroring",
  paused: "Paused",
  promoting: "Promoting",
  stopping: "Stopping",
  promoted: "Promoted",
  failed_over: "Failed over",
  reversed: "Reversed",
};

function TopicState({ topic }: { topic: MirrorTopic }): JSX.Element {
  if (topic.stopped_partitions.length > 0) return <State tone="bad">{count(topic.stopped_partitions.length)} stopped</State>;
  if (topic.is_recreated) return <State tone="bad">Re-created in the source</State>;
  if (topic.is_first_copy) return <State tone="warn">First copy</State>;
  if (topic.lag_records > 0 || topic.lag_ms > 0) return <State tone="warn">{duration(topic.lag_ms)} behind</State>;
  return <State tone="good">In sync</State>;
}

const COLUMNS: Column<MirrorTopic>[] = [
  { id: "name", title: "Topic", main: true, by: ({ name }) => name.toLowerCase(), show: ({ name }) => <a class="name" href={to("topics", name)} title={name}>{name}</a> },
  { id: "partitions", title: "Partitions", number: true, wide: true, by: (row) => row.partitions, show: (row) => count(row.partitions) },
  { id: "lag", title: "Lag", hint: "Offsets that the source has and the mirror lacks", number: true, by: (row) => row.lag_records, show: (row) => count(row.lag_records) },
  { id: "state", title: "State", by: (row) => row.lag_ms, show: (row) => <TopicState topic={row} /> },
];

function LinkSection({ link }: { link: Link }): JSX.Element {
  const hasEnded = ["promoted", "failed_over", "reversed"].includes(link.phase);
  return (
    <div class="stack">
      <h2>{link.name}</h2>
      {link.problems.map((text) => <Notice key={text} tone="bad">{text}</Notice>)}
      {link.waiting_for && <Notice tone="warn">The promotion is waiting for {link.waiting_for}.</Notice>}
      <Facts
        facts={[
          { name: "State", value: PHASES[link.phase], note: link.options.throttle ? `At most ${bytes(link.options.throttle)}/s` : undefined },
          { name: "Source", value: link.source },
          { name: hasEnded ? "Missing records" : "Lag", value: count(link.lag_records), note: link.topics.some((topic) => topic.is_first_copy) ? "First copy unfinished" : link.lag_ms > 0 ? duration(link.lag_ms) : undefined },
          { name: "Groups", value: count(link.groups) },
        ]}
      />
      <Table name={`Topics of ${link.name}`} columns={COLUMNS} rows={link.topics} id={({ name }) => name} sort="-lag" localSort empty="No topic of the source matches the link." />
      {link.not_copied.length > 0 && <Card title="Not copied"><ul>{link.not_copied.map((text) => <li key={text}>{text}</li>)}</ul></Card>}
      {link.phase !== "reversed" && <Card title={hasEnded ? "Plan the way back" : "Plan a promotion"}><Command text={`ottla mirror ${hasEnded ? "reverse" : "promote"} ${link.name}`} /></Card>}
    </div>
  );
}

export function MirrorsPage(): JSX.Element {
  const { data, error } = useData<Mirrors>("mirrors", 5000);
  const title = <Title><Heading text="Mirrors" /></Title>;
  if (!data) return <>{title}<Waiting error={error} /></>;
  return (
    <>
      {title}
      <Trouble error={error} has />
      {data.failure && <Notice tone="bad">The cluster is unreachable; showing the last known state. {data.failure}</Notice>}
      {data.links.map((link) => <LinkSection key={link.name} link={link} />)}
      {data.links.length === 0 && (
        <Card flush>
          <EmptyState icon="copy" title="No mirror links" command="ottla mirror create dr --from kafka:9092">
            A link copies another Kafka cluster with its offsets, for disaster recovery or a migration.
          </EmptyState>
        </Card>
      )}
    </>
  );
}
