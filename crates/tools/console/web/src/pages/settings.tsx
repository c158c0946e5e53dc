import "./topics.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, EmptyState, Filter, FormDialog, Notice, Prose, send, setQuery, Tag, toast, Trouble, useAction, useAddress, useData, useFilter, Waiting } from "../ui";
import { CompactionWarning } from "./compaction-warning";
import { COMMON_TOPIC_CONFIGS, meaning, SUGGESTIONS } from "./config-units";

interface Setting {
  name: string;
  value: string | null;
  source: string;
  is_own: boolean;
  otherwise: string | null;
  is_secret: boolean;
  is_read_only: boolean;
  about: string | null;
}

function Change({ setting, path, own, onClose, onDone }: { setting: Setting; path: string; own: string; onClose: () => void; onDone: () => void }) {
  const { name } = setting;
  const [value, setValue] = useState(setting.value ?? "");
  const { run, isBusy, problem } = useAction();
  const reset = async () => {
    if (!(await run(() => send("PATCH", path, { [name]: null })))) return;
    toast(`Reset ${name} to its default`);
    onDone();
  };
  const suggestions = SUGGESTIONS[name] ?? (/^(true|false)$/.test(setting.value ?? "") ? ["true", "false"] : []);
  const hints = [meaning(name, value), setting.otherwise !== null && `Default: ${meaning(name, setting.otherwise) ?? (setting.otherwise || "empty")}`].filter(Boolean);
  const buttons = setting.is_own && <Button icon="reset" disabled={isBusy} onClick={() => void reset()}>Reset to default</Button>;
  return (
    <FormDialog title={name} verb="Save" action={() => send("PATCH", path, { [name]: value })} success={`Saved ${name}`} buttons={buttons} onClose={onClose} onDone={onDone}>
      {setting.about && <p class="quiet"><Prose text={setting.about} /></p>}
      <label>
        Value for {own}
        <input class="mono" value={value} autofocus {...(setting.is_secret ? { type: "password" } : { type: "text" })} onInput={(event) => setValue(event.currentTarget.value)} />
        {hints.length > 0 && <small>{hints.join(" · ")}</small>}
      </label>
      {suggestions.length > 0 && <div class="suggestions">{suggestions.map((option) => <Button key={option} small onClick={() => setValue(option)}>{meaning(name, option) ?? option}</Button>)}</div>}
      {!setting.value?.includes("compact") && <CompactionWarning name={name} value={setting.otherwise?.includes("compact") ? setting.otherwise : value} />}
      {problem && <Notice tone="bad">{problem}</Notice>}
    </FormDialog>
  );
}

/** Brokers list some configs, such as `iceberg.*`, only once they are set. */
function Add({ path, ...handlers }: { path: string; onClose: () => void; onDone: () => void }): JSX.Element {
  const [name, setName] = useState(useAddress().query.get("q") ?? "");
  const [value, setValue] = useState("");
  return (
    <FormDialog title="Add config" verb="Save" action={() => send("PATCH", path, { [name.trim()]: value })} success={`Saved ${name}`} {...handlers}>
      <label>Name<input class="mono" required autofocus value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
      <label>Value<input class="mono" autocomplete="off" value={value} onInput={(event) => setValue(event.currentTarget.value)} /></label>
      <CompactionWarning name={name} value={value} />
    </FormDialog>
  );
}

/** Overrides first, then the configs that people change most, then the rest by name. */
function position({ name, is_own }: Setting): number {
  const common = COMMON_TOPIC_CONFIGS.indexOf(name);
  return (is_own ? 0 : 100) + (common < 0 ? 99 : common);
}

export function SettingsPart({ path, own }: { path: string; own: string }) {
  const onlyOwn = useAddress().query.get("overrides") === "1";
  const { data, error, reload } = useData<{ settings: Setting[] }>(path, 10_000);
  const [changing, setChanging] = useState<Setting>();
  const [isAdding, setAdding] = useState(false);
  const add = <Button icon="plus" onClick={() => setAdding(true)}>Add config</Button>;
  const all = data?.settings ?? [];
  const shown = useFilter(all, ({ name, about }) => `${name} ${about ?? ""}`).filter(({ is_own }) => is_own || !onlyOwn).sort((a, b) => position(a) - position(b));
  if (!data) return <Waiting error={error} />;
  return (
    <>
      <Trouble error={error} has />
      <div class="tools">
        <Filter what="configs" shown={shown.length} all={all.length} />
        <span class="spacer wide" />
        <label class="check"><input type="checkbox" checked={onlyOwn} onChange={(event) => setQuery({ overrides: event.currentTarget.checked ? "1" : null })} />Overrides only</label>
        {add}
      </div>
      <div class="table-frame">
        {shown.length === 0 ? <div class="empty"><EmptyState icon="search" title="No matching configs" actions={add} /></div> : (
          <table class="configs" aria-label="Configuration">
            <thead><tr><th scope="col">Config</th><th scope="col">Value</th><th scope="col" class="wide">Source</th></tr></thead>
            <tbody>
              {shown.map((setting) => (
                <tr key={setting.name}>
                  <td>
                    {setting.is_read_only ? <><span class="name">{setting.name}</span> <Tag>read-only</Tag></> : <button type="button" class="link" onClick={() => setChanging(setting)}>{setting.name}</button>}
                    {setting.about && <p class="quiet wide" title={setting.about}><Prose text={setting.about} /></p>}
                  </td>
                  <td><span class="mono">{setting.is_secret ? "••••••" : setting.value || "–"}</span> <span class="quiet">{meaning(setting.name, setting.value)}</span></td>
                  <td class="wide">{setting.is_own ? <span class="tag override">Override</span> : <span class="quiet">{setting.source}</span>}</td>
                </tr>
              ))}
            </tbody>
          </table>
        )}
      </div>
      {isAdding && <Add path={path} onClose={() => setAdding(false)} onDone={() => { setAdding(false); reload(); }} />}
      {changing && <Change setting={changing} path={path} own={own} onClose={() => setChanging(undefined)} onDone={() => { setChanging(undefined); reload(); }} />}
    </>
  );
}
