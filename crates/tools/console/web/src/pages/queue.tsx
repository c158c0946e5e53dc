// A queue: its depth, its next records, its dead letters and its push subscription.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, Card, type Column, count, Destroy, duration, type Erasure, exact, Facts, FormDialog, Heading, Notice, type Paged, plural, Properties, send, setQuery, sortsOf, Table, Tabs, time, Title, to, toastCopies, Trouble, useAddress, useData, usePagedData, usePaging, Waiting } from "../ui";
import { usePreview } from "./preview";
import { age, DEPTH_SORTS, depthColumns, type PartitionDepth, type Push, PushState, type Queue } from "./queues";

interface Peeked {
  topic: string;
  partition: number;
  offset: number;
  time_ms: number;
  state: string | null;
  attempts: number | null;
  key: { text: string };
  value: { text: string };
}

interface DialogProps {
  queue: Queue;
  onClose: () => void;
  onDone: () => void;
}

const queuePath = (name: string): string => to("queues", name).slice(1);

const PARTITIONS: Column<PartitionDepth>[] = [
  { id: "topic", title: "Topic", by: ({ topic, partition }) => `${topic} ${String(partition).padStart(6, "0")}`, show: ({ topic }) => <a class="name" href={to("topics", topic)}>{topic}</a> },
  { id: "partition", title: "Partition", number: true, by: ({ partition }) => partition, show: ({ partition }) => partition },
  { id: "start", title: "Start offset", number: true, wide: true, by: (row) => row.start_offset, show: (row) => exact(row.start_offset) },
  ...depthColumns<PartitionDepth>(),
];

function Records({ queue, isDead }: { queue: Queue; isDead: boolean }): JSX.Element {
  const { data, error } = useData<{ records: Peeked[] }>(`${queuePath(queue.name)}/records?dead_letters=${isDead}`, 5000);
  if (!data) return <Waiting error={error} />;
  const columns: Column<Peeked>[] = [
    { id: "offset", title: "Offset", show: ({ topic, partition, offset }) => <a href={`${to("topics", topic)}?from=offset&at=${offset}&partition=${partition}`} title="Show it in its topic">{partition}:{exact(offset)}</a> },
    { id: "time", title: "Timestamp", wide: true, show: ({ time_ms }) => time(time_ms) },
    { id: "state", title: isDead ? "Cause" : "State", show: ({ state }) => state ?? "–" },
    { id: "attempts", title: "Attempts", number: true, wide: true, show: ({ attempts }) => count(attempts) },
    { id: "key", title: "Key", wide: true, show: ({ key }) => <span class="mono" title={key.text}>{key.text.slice(0, 30)}</span> },
    { id: "value", title: "Value", main: true, show: ({ value }) => <span class="mono" title={value.text}>{value.text}</span> },
  ];
  if (isDead) columns.push({ id: "actions", title: "Actions", actions: true, show: ({ partition, offset }) => <Button small icon="reset" label={`Redrive ${partition}:${offset}`} onClick={() => setQuery({ ask: `redrive ${partition}:${offset}` })} /> });
  const [name, empty] = isDead ? ["Oldest dead letters", "No dead letters."] : ["Oldest records", "No unfinished records."];
  return (
    <Card title={name} flush>
      <Table name={name} columns={columns} rows={data.records} id={({ topic, partition, offset }) => `${topic}-${partition}-${offset}`} empty={empty} />
    </Card>
  );
}

function PushCard({ push: { url, principal, status } }: { push: Push }): JSX.Element {
  const failure = status?.error_ms ? `${status.error} (${duration(Date.now() - status.error_ms)} ago)` : undefined;
  return (
    <Card title="Push subscription">
      <Properties
        rows={[
          ["Target", url],
          ["Runs as", principal ?? undefined],
          ["Runs on", status ? <a key="broker" href={to("brokers", status.broker)}>Broker {status.broker}</a> : undefined],
          ["Requests", status ? `${count(status.acknowledged)} acknowledged, ${count(status.failed)} failed` : undefined],
          ["Last failure", failure],
        ]}
      />
    </Card>
  );
}

function Redrive({ queue: { name }, only, ...handlers }: DialogProps & { only: number[][] | undefined }): JSX.Element {
  const path = `${queuePath(name)}/redrive`;
  const { preview, problem } = usePreview<{ records: number; renumbered: number; has_shared_topics: boolean }>(path, { only });
  return (
    <FormDialog title={`Redrive ${name}`} verb="Redrive" disabled={!preview?.records} action={() => send("POST", path, { only })} success={`Moved the dead ${only ? "letter" : "letters"} back into ${name}`} {...handlers}>
      {preview && <p role="status">{plural(preview.records, "dead letter")} will move back into the queue, where {preview.records === 1 ? "its" : "their"} attempts start again.</p>}
      {preview && preview.renumbered > 0 && <p class="quiet">{plural(preview.renumbered, "earlier dead letter")} will stay, at new offsets.</p>}
      {preview?.has_shared_topics && <Notice tone="warn">Other readers of the queue's topic also get them again.</Notice>}
      {problem && <Notice tone="bad">{problem}</Notice>}
    </FormDialog>
  );
}

function Purge({ queue, isDead, ...handlers }: DialogProps & { isDead: boolean }): JSX.Element {
  const records = isDead ? plural(queue.dead_letters ?? 0, "dead letter") : plural(queue.depth ?? 0, "unfinished record");
  const verb = isDead ? "Purge dead letters" : "Purge queue";
  const [erase, setErase] = useState(false);
  const action = async (): Promise<void> => {
    const erasure = await send<Erasure>("POST", `${queuePath(queue.name)}/purge${erase ? "?erase=true" : ""}`, { dead_letters: isDead });
    toastCopies(erasure?.not_erased ?? []);
  };
  return (
    <Destroy title={verb} name={queue.name} what={`Discards ${records}. They will never be delivered.`} verb={verb} action={action} success={`Discarded ${records}`} {...handlers}>
      <label class="check"><input type="checkbox" checked={erase} onChange={(event) => setErase(event.currentTarget.checked)} />Bypass the trash, like --erase</label>
    </Destroy>
  );
}

export function QueuePage({ name, tab }: { name: string; tab: string | undefined }): JSX.Element {
  const ask = useAddress().query.get("ask");
  const paging = usePaging("partitions", { sort: "topic", sorts: { ...sortsOf("topic", "partition"), start: "start_offset", ...DEPTH_SORTS } });
  const { data: queue, error, reload } = usePagedData<Queue & Paged<"partitions">>(queuePath(name), paging.query, 3000);
  const above = <a href="/queues">Queues</a>;
  if (!queue) return <><Title above={above}><Heading text={name} /></Title><Waiting error={error} /></>;
  const selected = /^redrive (\d+):(\d+)$/.exec(ask ?? "")?.slice(1).map(Number);
  const isDead = tab === "dead-letters";
  // Without a dead letter topic, they are parked in the queue's own topic.
  const keepsDead = Boolean(queue.dead_letter_topic ?? queue.dead_letters);
  const status = queue.push?.status;
  const owner = queue.settings["queue.principal"];
  const close = (): void => setQuery({ ask: null });
  const dialog = { queue, onClose: close, onDone: (): void => { close(); reload(); } };
  const tabs = [
    { name: "Records", to: to("queues", name) },
    ...(keepsDead ? [{ name: "Dead letters", to: to("queues", name, "dead-letters") }] : []),
    { name: "Details", to: to("queues", name, "details") },
  ];
  return (
    <>
      <Title above={above}>
        <Heading text={queue.name} />
        {queue.push && <PushState push={queue.push} />}
        <span class="spacer" />
        {keepsDead && <Button icon="reset" disabled={!queue.dead_letters} onClick={() => setQuery({ ask: "redrive" })}>Redrive</Button>}
        <Button icon="erase" variant="danger" onClick={() => setQuery({ ask: "purge" })}>{isDead ? "Purge dead letters" : "Purge"}</Button>
      </Title>
      <Trouble error={error} has />
      <div class="stack">
        {[...queue.errors, ...queue.warnings].map((text) => <Notice key={text} tone="warn">{text}</Notice>)}
        {status?.state === "standby" && <Notice>The push subscription is on standby: {status.error}.</Notice>}
        {status && ["failing", "blocked"].includes(status.state) && <Notice tone="bad">The push subscription is {status.state}: {status.error}.</Notice>}
        <Facts
          facts={[
            { name: "Depth", value: count(queue.depth), note: queue.delayed ? `${count(queue.delayed)} delayed` : "Unfinished records" },
            { name: "In flight", value: count(queue.in_flight), note: queue.push || queue.is_amqp || queue.consumers === null ? undefined : plural(queue.consumers, "consumer") },
            { name: "Oldest age", value: age(queue.oldest_age_ms) },
            { name: "Dead letters", value: count(queue.dead_letters), tone: queue.dead_letters ? "warn" : undefined, note: queue.dead_letter_topic ? `In ${queue.dead_letter_topic}` : undefined },
            ...(owner ? [{ name: "Owner", value: owner.replace(/^User:/, ""), note: "For dead letters and trimming" }] : []),
          ]}
        />
        <Tabs tabs={tabs} current={isDead ? "Dead letters" : tab === "details" ? "Details" : "Records"} />
        {tab !== "details" && <Records key={`${isDead} ${ask}`} queue={queue} isDead={isDead} />}
        {tab === "details" && (
          <>
            {queue.push && <PushCard push={queue.push} />}
            <Card title="Partitions" flush>
              <Table name="Partitions" columns={PARTITIONS} rows={queue.partitions} id={({ topic, partition }) => `${topic}-${partition}`} paged={{ paging, page: queue.pages.partitions }} empty="The queue has no partitions yet." />
            </Card>
            <Card title="Settings">
              <Properties rows={Object.entries(queue.settings).map(([setting, value]) => [setting, value ?? "(hidden)"])} />
            </Card>
          </>
        )}
      </div>
      {(ask === "redrive" || selected) && <Redrive {...dialog} only={selected && [selected]} />}
      {ask === "purge" && <Purge {...dialog} isDead={isDead} />}
    </>
  );
}
