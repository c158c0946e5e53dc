// Mirror links.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, Card, type Column, count, duration, EmptyState, Facts, Heading, Notice, type Paged, plural, sortsOf, State, Table, Title, to, Trouble, useData, usePagedData, usePaging, Waiting } from "../ui";
import { type LinkCommand, LinkDialog, NewLink, VERBS } from "./mirror-dialogs";
import { OperationList, useOperations } from "./operations";

interface MirrorTopic {
  name: string;
  partitions: number;
  lag_records: number;
  lag_ms: number;
  is_first_copy: boolean;
  is_recreated: boolean;
  lacks_old_records: boolean;
  is_promoted: boolean;
  stopped_partitions: number[];
}

type Phase = "starting" | "mirroring" | "paused" | "promoting" | "stopping" | "promoted" | "failed_over" | "reversed";

interface Link {
  name: string;
  source: string;
  phase: Phase;
  options: { throttle: number | null; deletions?: boolean };
  lag_records: number;
  lag_ms: number;
  groups: number;
  is_first_copy: boolean;
  problems: string[];
  not_copied: string[];
  cut_ms: number | null;
  inexact: string[];
  standby: string[];
  is_switching_part: boolean;
  contact_ms: number | null;
  waiting_for: string | null;
}

interface Mirrors {
  time_ms: number;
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

const COMMANDS: Record<Phase, LinkCommand[]> = {
  starting: ["pause", "promote", "failover"],
  mirroring: ["pause", "promote", "failover"],
  paused: ["resume", "promote", "failover"],
  promoting: ["resume", "failover"],
  stopping: [],
  promoted: ["reverse"],
  failed_over: ["reverse"],
  reversed: [],
};

function TopicState({ topic }: { topic: MirrorTopic }): JSX.Element {
  if (topic.stopped_partitions.length > 0) return <State tone="bad">{count(topic.stopped_partitions.length)} stopped</State>;
  if (topic.is_promoted) return <State tone="quiet">Promoted</State>;
  if (topic.is_recreated) return <State tone="bad">Re-created in the source</State>;
  if (topic.lacks_old_records) return <State tone="bad">Lacks old records</State>;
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

function LinkTopics({ link }: { link: string }): JSX.Element {
  const paging = usePaging("topics", { sort: "-lag", sorts: { ...sortsOf("name", "partitions"), lag: "lag_records", state: "lag_ms" }, local: true });
  const { data, error } = usePagedData<{ topics: MirrorTopic[] } & Paged<"topics">>(`mirror-topics/${encodeURIComponent(link)}`, paging.query, 2000);
  if (!data) return <Waiting error={error} />;
  return <div><Table name={`Topics of ${link}`} columns={COLUMNS} rows={data.topics} id={({ name }) => name} paged={{ paging, page: data.pages.topics }} empty="No topic of the source matches the link." /></div>;
}

function LinkSection({ link, now, mayStart, onChange }: { link: Link; now: number; mayStart: boolean; onChange: () => void }): JSX.Element {
  const [command, setCommand] = useState<LinkCommand>();
  const close = (): void => setCommand(undefined);
  const phase = link.is_switching_part && link.phase === "mirroring" ? "promoting" : link.phase;
  const isFirstCopy = link.is_first_copy;
  const hasEnded = ["promoted", "failed_over", "reversed"].includes(link.phase);
  return (
    <div class="stack">
      <div class="title-row">
        <h2>{link.name}</h2>
        {mayStart && COMMANDS[phase].map((it) => <Button key={it} variant={it === "failover" ? "danger" : undefined} onClick={() => setCommand(it)}>{it === "resume" && phase === "promoting" ? "Cancel promotion" : VERBS[it]}</Button>)}
      </div>
      {link.problems.map((text) => <Notice key={text} tone="bad">{text}</Notice>)}
      {link.waiting_for && <Notice tone="warn">The promotion is waiting for {link.waiting_for}.</Notice>}
      <Facts
        facts={[
          { name: "State", value: PHASES[phase], note: link.options.throttle ? `At most ${bytes(link.options.throttle)}/s` : undefined },
          { name: "Source", value: link.source, note: hasEnded ? undefined : link.contact_ms === null ? "No contact yet" : `Last contact ${duration(now - link.contact_ms)} ago` },
          { name: hasEnded ? "Missing" : "A failover now loses", value: link.contact_ms === null ? "Unknown" : plural(link.lag_records, "record"), tone: link.lag_records > 0 ? "warn" : undefined, note: link.cut_ms === null ? "Plus any since the last contact" : "Plus any since the last contact, and transactions after the cut" },
          { name: "Time lag", value: isFirstCopy ? "Unknown" : duration(link.lag_ms), note: isFirstCopy ? "First copy unfinished" : undefined },
          { name: "Exact cut", value: link.cut_ms === null ? "None" : `${duration(Math.max(0, now - link.cut_ms))} ago`, note: "Where a failover ends transactions and queries" },
          { name: "Groups", value: count(link.groups) },
          { name: "Follows deletions", value: link.options.deletions ? "All" : "Only by SQL" },
        ]}
      />
      <LinkTopics link={link.name} />
      {link.not_copied.length > 0 && <Card title="Not copied"><ul>{link.not_copied.map((text) => <li key={text}>{text}</li>)}</ul></Card>}
      {link.inexact.length > 0 && <Card title="In a failover"><ul>{link.inexact.map((text) => <li key={text}>{text}</li>)}</ul></Card>}
      {link.standby.length > 0 && <Card title="On standby"><ul>{link.standby.map((text) => <li key={text}>{text}</li>)}</ul></Card>}
      {command && <LinkDialog name={link.name} source={link.source} command={command} onClose={close} onDone={() => { close(); onChange(); }} />}
    </div>
  );
}

export function MirrorsPage(): JSX.Element {
  const { data, error, reload } = useData<Mirrors>("mirrors?brief=true", 2000);
  const { mayStart, operations } = useOperations("reverse");
  const [isCreating, setCreating] = useState(false);
  const create = mayStart && <Button icon="plus" variant="main" onClick={() => setCreating(true)}>Create link</Button>;
  const title = <Title><Heading text="Mirrors" />{Boolean(data?.links.length) && create}</Title>;
  if (!data) return <>{title}<Waiting error={error} /></>;
  return (
    <>
      {title}
      <Trouble error={error} has />
      {data.failure && <Notice tone="bad">The cluster is unreachable; showing the last known state. {data.failure}</Notice>}
      <div class="stack">
        <OperationList operations={operations} />
        {data.links.map((link) => <LinkSection key={link.name} link={link} now={data.time_ms} mayStart={mayStart} onChange={reload} />)}
      </div>
      {isCreating && <NewLink onClose={() => setCreating(false)} onDone={() => { setCreating(false); reload(); }} />}
      {data.links.length === 0 && (
        <Card flush>
          <EmptyState icon="copy" title="No mirror links" actions={create} command="ottla mirror create dr --from kafka:9092">
            A link copies another Kafka cluster with its offsets, for disaster recovery or a migration.
          </EmptyState>
        </Card>
      )}
    </>
  );
}
