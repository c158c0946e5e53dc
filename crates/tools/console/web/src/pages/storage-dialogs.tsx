// The forms of backup, restore, and the checks of tiered storage.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type DialogEvents, PlanDialog, words } from "./operations";

export function BackUp(events: DialogEvents): JSX.Element {
  const [full, setFull] = useState(false);
  return (
    <PlanDialog title="Back up now" verb="Start backup" path="storage/backup" request={{ full }} eager {...events}>
      <label class="check"><input type="checkbox" checked={full} onChange={() => setFull(!full)} />Full backup, which shares no data with earlier ones</label>
    </PlanDialog>
  );
}

export function Restore({ backups, ...events }: DialogEvents & { backups: string[] }): JSX.Element {
  const [form, setForm] = useState({ topic: "", name: "", exclude: "", backup: "", at: "" });
  const field = (name: keyof typeof form) => ({
    value: form[name],
    onInput: ({ currentTarget: { value } }: { currentTarget: HTMLInputElement }) => setForm((before) => ({ ...before, [name]: value })),
  });
  const topic = form.topic.trim();
  const request = {
    ...(topic ? { topic, new_name: form.name.trim() || undefined } : { exclude: words(form.exclude) }),
    backup: form.backup.trim() || undefined,
    at_ms: form.at ? new Date(form.at).getTime() : undefined,
  };
  return (
    <PlanDialog title="Restore from a backup" verb="Start restore" path="storage/restore" request={request} confirmation="restore" {...events}>
      <div class="pair">
        <label>Topic<input autofocus placeholder="The whole cluster" {...field("topic")} /></label>
        {topic ? <label>New name<input placeholder={topic} {...field("name")} /></label> : <label>Exclude<input placeholder="Topics, separated by spaces" {...field("exclude")} /></label>}
      </div>
      <div class="pair">
        <label>Backup ID<input list="backup-ids" placeholder={form.at ? "Chosen by the time" : "The newest"} {...field("backup")} /></label>
        <label>Point in time (local, optional)<input type="datetime-local" step="1" {...field("at")} /></label>
      </div>
      <datalist id="backup-ids">{backups.map((id) => <option key={id} value={id} />)}</datalist>
    </PlanDialog>
  );
}

export function CheckTier({ isRebuild, ...events }: DialogEvents & { isRebuild: boolean }): JSX.Element {
  const [topics, setTopics] = useState("");
  const [readData, setReadData] = useState(false);
  const texts = isRebuild
    ? { title: "Rebuild remote log metadata", verb: "Start rebuild", path: "storage/rebuild", confirmation: "rebuild" }
    : { title: "Verify tiered storage", verb: "Start verification", path: "storage/verify", eager: true };
  return (
    <PlanDialog {...texts} request={{ topics: words(topics), read_data: readData }} {...events}>
      <label>Topics, separated by spaces<input placeholder="All tiered topics" value={topics} onInput={(event) => setTopics(event.currentTarget.value)} /></label>
      {!isRebuild && <label class="check"><input type="checkbox" checked={readData} onChange={() => setReadData(!readData)} />Also download and check all records</label>}
    </PlanDialog>
  );
}
