// Dialogs that create, configure, purge and delete topics.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, Destroy, type Erasure, forEach, FormDialog, go, Notice, plural, send, to, toastCopies, useData, useOverview } from "../ui";
import { CompactionWarning } from "./compaction-warning";
import { COMMON_TOPIC_CONFIGS, meaning, RETENTIONS } from "./config-units";
import type { TopicRow } from "./topic-row";

type Config = { name: string; value: string };
type Handlers = { onClose: () => void; onDone: () => void };

export const topicPath = (name: string): string => `topics/${encodeURIComponent(name)}`;

function toObject(configs: Config[]): Record<string, string> {
  const names = configs.map(({ name }) => name.trim());
  const twice = names.find((name, at) => names.indexOf(name) !== at);
  if (twice) throw new Error(`${twice} is set twice.`);
  return Object.fromEntries(configs.map(({ name, value }) => [name.trim(), value]));
}

function ConfigRows({ configs, onChange }: { configs: Config[]; onChange: (configs: Config[]) => void }): JSX.Element {
  const set = (at: number, change: Partial<Config>): void => onChange(configs.map((config, other) => (other === at ? { ...config, ...change } : config)));
  return (
    <div class="config-rows">
      <datalist id="topic-configs">{COMMON_TOPIC_CONFIGS.map((name) => <option key={name} value={name} />)}</datalist>
      {configs.map(({ name, value }, at) => (
        <div key={at}>
          <input class="mono" required list="topic-configs" aria-label={`Config ${at + 1}`} placeholder="name" value={name} onInput={(event) => set(at, { name: event.currentTarget.value })} />
          <input class="mono" aria-label={`Value ${at + 1}`} placeholder="value" title={meaning(name, value)} value={value} onInput={(event) => set(at, { value: event.currentTarget.value })} />
          <Button icon="close" variant="plain" label={`Remove config ${at + 1}`} onClick={() => onChange(configs.filter((_, other) => other !== at))} />
        </div>
      ))}
      <Button icon="plus" small onClick={() => onChange([...configs, { name: "", value: "" }])}>Add config</Button>
    </div>
  );
}

export function CreateTopic({ onClose }: { onClose: () => void }): JSX.Element {
  const [form, setForm] = useState({ name: "", partitions: "", replicas: "", cleanup: "", retention: "" });
  const [configs, setConfigs] = useState<Config[]>([]);
  const brokers = useOverview().data?.counts.brokers;
  const bind = (field: keyof typeof form) => ({ value: form[field], onInput: (event: { currentTarget: { value: string } }) => setForm({ ...form, [field]: event.currentTarget.value }) });
  const expires = form.cleanup !== "compact";
  const create = async (): Promise<void> => {
    const number = (text: string): number | undefined => (text === "" ? undefined : Number(text));
    const chosen = [{ name: "cleanup.policy", value: form.cleanup }, { name: "retention.ms", value: expires ? form.retention : "" }].filter(({ value }) => value !== "");
    await send("POST", "topics", { name: form.name, partitions: number(form.partitions), replicas: number(form.replicas), settings: toObject([...chosen, ...configs]) });
  };
  return (
    <FormDialog title="Create topic" verb="Create" action={create} success={`Created topic ${form.name}`} onClose={onClose} onDone={() => go(to("topics", form.name))}>
      <label>Name<input required autofocus autocomplete="off" pattern="[a-zA-Z0-9._\-]+" maxLength={249} title="Letters, digits, dots, hyphens and underscores" {...bind("name")} /></label>
      <div class="pair">
        <label>Partitions<input type="number" min="1" max="10000" placeholder="Broker default" {...bind("partitions")} /></label>
        <label>Replication factor<input type="number" min="1" max={brokers} placeholder="Broker default" {...bind("replicas")} /></label>
        <label>
          Cleanup policy
          <select {...bind("cleanup")}>
            <option value="">Broker default</option>
            <option value="delete">Delete: drop old records</option>
            <option value="compact">Compact: keep the latest per key</option>
            <option value="compact,delete">Compact and delete</option>
          </select>
        </label>
        <label>
          Retention
          <select disabled={!expires} {...bind("retention")}>
            <option value="">Broker default</option>
            {RETENTIONS.map((ms) => <option key={ms} value={ms}>{ms === "-1" ? "Unlimited" : meaning("retention.ms", ms)}</option>)}
          </select>
        </label>
      </div>
      <fieldset>
        <legend>Other configs</legend>
        <ConfigRows configs={configs} onChange={setConfigs} />
      </fieldset>
    </FormDialog>
  );
}

function describe(topics: TopicRow[]): { names: string[]; subject: string; listed: string } {
  const names = topics.map(({ name }) => name);
  const listed = names.slice(0, 8).join(", ") + (names.length > 8 ? ` and ${names.length - 8} more` : "");
  return { names, subject: names.length === 1 ? listed : `${names.length} topics`, listed };
}

export function ConfigureTopics({ topics, ...handlers }: { topics: TopicRow[] } & Handlers): JSX.Element {
  const [configs, setConfigs] = useState<Config[]>([{ name: "retention.ms", value: "" }]);
  const { names, subject, listed } = describe(topics);
  const apply = async (): Promise<void> => {
    const changes = Object.fromEntries(Object.entries(toObject(configs)).map(([name, value]) => [name, value === "" ? null : value]));
    await forEach(names, (name) => send("PATCH", `${topicPath(name)}/settings`, changes));
  };
  return (
    <FormDialog title={`Configure ${subject}`} verb="Apply" disabled={configs.length === 0} action={apply} success={`Configured ${subject}`} {...handlers}>
      <p>Applies to {listed}. An empty value resets the config to its default.</p>
      <ConfigRows configs={configs} onChange={setConfigs} />
      {configs.map((config, at) => <CompactionWarning key={at} {...config} />)}
    </FormDialog>
  );
}

const DEPENDENTS_MAX = 20;

interface Dependents {
  names: string[];
  is_complete: boolean;
  deletion_warnings: string[] | null;
}

/** Sentences that name the jobs and groups that use the topics. */
function describeDependents(data: Dependents | undefined, error: unknown): string {
  const unknown = " Some jobs or groups could not be checked.";
  if (!data) return error ? unknown : " Checking jobs and groups…";
  const more = data.names.length > DEPENDENTS_MAX ? ` and ${data.names.length - DEPENDENTS_MAX} more` : "";
  const affected = data.names.length > 0 ? ` This affects ${data.names.slice(0, DEPENDENTS_MAX).join(", ")}${more}.` : "";
  return data.is_complete ? affected : affected + unknown;
}

export function DestroyTopics({ topics, purge, ...handlers }: { topics: TopicRow[]; purge: boolean } & Handlers): JSX.Element {
  const { names, subject, listed } = describe(topics);
  const records = plural(topics.reduce((sum, topic) => sum + (topic.records ?? 0), 0), "record");
  const internal = topics.some((topic) => topic.internal) ? " Internal topics hold the state of the cluster and its services." : "";
  const { data, error } = useData<Dependents>(`topic-dependents?topics=${encodeURIComponent(names.join(","))}`);
  const [erase, setErase] = useState(false);
  const consumers = describeDependents(data, error);
  const warnings = purge ? [] : (data?.deletion_warnings ?? []);
  const what = purge ? `Deletes about ${records} from ${listed}. Partitions and configs are kept.` : `Deletes ${listed}, with about ${records}.`;
  const kept =
    warnings.length > 0
      ? warnings.map((text) => ` ${text.charAt(0).toUpperCase()}${text.slice(1)}.`).join("")
      : " You can undo this on the History page while the trash keeps the data. It is final if the trash is off.";
  const undo = erase ? " This cannot be undone." : kept;
  const verb = purge ? "Purge records" : names.length === 1 ? "Delete topic" : "Delete topics";
  const suffix = (purge ? "/records" : "") + (erase ? "?erase=true" : "");
  const action = (): Promise<void> => {
    const copies: string[] = [];
    const destroy = async (name: string): Promise<void> => {
      const erasure = await send<Erasure>("DELETE", topicPath(name) + suffix);
      copies.push(...(erasure?.not_erased ?? []));
    };
    return forEach(names, destroy).finally(() => toastCopies(copies));
  };
  return (
    <Destroy title={verb} name={subject} what={what + undo + consumers + internal} verb={verb} action={action} success={`${purge ? "Purged" : "Deleted"} ${subject}`} {...handlers}>
      <label class="check"><input type="checkbox" checked={erase} onChange={(event) => setErase(event.currentTarget.checked)} />Bypass the trash, like --erase</label>
    </Destroy>
  );
}

export function AddPartitions({ topic, ...handlers }: { topic: TopicRow } & Handlers): JSX.Element {
  const [wanted, setWanted] = useState(String(topic.partitions + 1));
  const action = (): Promise<void> => send("PUT", `${topicPath(topic.name)}/partitions`, { count: Number(wanted) });
  return (
    <FormDialog title="Add partitions" verb="Add partitions" action={action} success={`${topic.name} now has ${wanted} partitions`} {...handlers}>
      <label>Total partitions<input type="number" required autofocus min={topic.partitions + 1} max="10000" value={wanted} onInput={(event) => setWanted(event.currentTarget.value)} /></label>
      <Notice tone="warn">New records may go to a different partition than earlier ones with the same key. To keep the order of keys, repartition the topic instead.</Notice>
    </FormDialog>
  );
}
