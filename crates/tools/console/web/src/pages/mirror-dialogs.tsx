// The forms of the commands for a mirror link.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { FormDialog, send } from "../ui";
import { type DialogEvents, PlanDialog, words } from "./operations";

export const VERBS = { pause: "Pause", resume: "Resume", promote: "Promote", failover: "Fail over", reverse: "Reverse" };
export type LinkCommand = keyof typeof VERBS;

type Common = DialogEvents & { title: string; verb: string; path: string; confirmation: string };

function Switch(common: Common): JSX.Element {
  const [topics, setTopics] = useState("");
  const [groups, setGroups] = useState("");
  const [fence, setFence] = useState<boolean>();
  return (
    <PlanDialog {...common} request={{ topics: words(topics), groups: words(groups), fence }} eager>
      <p>To move only a part of the link, enter regular expressions, separated by spaces.</p>
      <div class="pair">
        <label>Topics<input value={topics} onInput={(event) => setTopics(event.currentTarget.value)} /></label>
        <label>Groups<input value={groups} onInput={(event) => setGroups(event.currentTarget.value)} /></label>
      </div>
      <label class="choice"><input type="radio" name="fence" checked={fence === true} onChange={() => setFence(true)} /><span><b>Fence the source</b><small class="quiet">Its topics become read-only. This is the default for a source that is unreachable.</small></span></label>
      <label class="choice"><input type="radio" name="fence" checked={fence === false} onChange={() => setFence(false)} /><span><b>Leave the source writable</b><small class="quiet">Both clusters accept writes.</small></span></label>
    </PlanDialog>
  );
}

const NO_LOGIN = { user: "", password: "", mechanism: "SCRAM-SHA-512", tls: false };
type Login = typeof NO_LOGIN;

function LoginFields({ legend, login, onChange }: { legend: string; login: Login; onChange: (login: Login) => void }): JSX.Element {
  return (
    <fieldset>
      <legend>{legend}</legend>
      <div class="pair">
        <label>User<input autocomplete="off" placeholder="No authentication" value={login.user} onInput={(event) => onChange({ ...login, user: event.currentTarget.value })} /></label>
        <label>Password<input type="password" autocomplete="new-password" value={login.password} onInput={(event) => onChange({ ...login, password: event.currentTarget.value })} /></label>
      </div>
      <div class="title-row">
        <select aria-label="SASL mechanism" disabled={login.user === ""} value={login.mechanism} onChange={(event) => onChange({ ...login, mechanism: event.currentTarget.value })}>
          {["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"].map((name) => <option key={name}>{name}</option>)}
        </select>
        <label class="check"><input type="checkbox" checked={login.tls} onChange={() => onChange({ ...login, tls: !login.tls })} />TLS</label>
      </div>
    </fieldset>
  );
}

export function NewLink(events: DialogEvents): JSX.Element {
  const [name, setName] = useState("");
  const [from, setFrom] = useState("");
  const [topics, setTopics] = useState("");
  const [login, setLogin] = useState(NO_LOGIN);
  return (
    <FormDialog title="Create mirror link" verb="Create" action={() => send("POST", "mirrors", { name, from, login, topics: words(topics) })} success={`Created link ${name}`} {...events}>
      <div class="pair">
        <label>Name<input required autofocus value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
        <label>Bootstrap servers of the source<input required placeholder="kafka:9092" value={from} onInput={(event) => setFrom(event.currentTarget.value)} /></label>
      </div>
      <label>Topics<input placeholder="All topics" value={topics} onInput={(event) => setTopics(event.currentTarget.value)} /><small>Regular expressions, separated by spaces.</small></label>
      <LoginFields legend="A user of the source, for the link to store" login={login} onChange={setLogin} />
      <p class="quiet">A link also copies offsets, ACLs, quotas and schemas, and from Ottla users and services. For other options or a private CA, use <code>ottla mirror create</code>.</p>
    </FormDialog>
  );
}

function Reverse({ source, ...common }: Common & { source: string }): JSX.Element {
  const [old, setOld] = useState(NO_LOGIN);
  const [own, setOwn] = useState(NO_LOGIN);
  return (
    <PlanDialog {...common} request={{ old_source: old, this_cluster: own }}>
      <LoginFields legend={`An administrator of the old source, ${source}`} login={old} onChange={setOld} />
      <LoginFields legend="A user of this cluster, for the new link to store" login={own} onChange={setOwn} />
    </PlanDialog>
  );
}

export function LinkDialog({ name, source, command, ...events }: DialogEvents & { name: string; source: string; command: LinkCommand }): JSX.Element {
  const common = { title: `${VERBS[command]} link ${name}`, verb: VERBS[command], path: `mirrors/${encodeURIComponent(name)}/${command}`, ...events };
  if (command === "reverse") return <Reverse {...common} confirmation={name} source={source} />;
  if (command === "promote" || command === "failover") return <Switch {...common} confirmation={name} />;
  return <PlanDialog {...common} request={{}} eager />;
}
