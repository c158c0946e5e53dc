// Edits a connector's config as a form or as JSON, tests it, and saves it.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Editor } from "../../editor";
import { Json } from "../../json";
import { Button, Card, copyText, Failure, Icon, Notice, plural, Segmented, send, useAction } from "../../ui";
import { type Config, connectorApi, fromJson, type Plugin, toJson, WaitingForConnect } from "./connect";
import { Fields } from "./fields";
import type { Setting } from "./setting";

interface Validation {
  error_count: number;
  configs: Setting[];
  /** Settings that have no effect. */
  warnings?: string[];
}

interface Report {
  steps: { name: string; outcome: keyof typeof OUTCOMES; detail: string }[];
  samples: { topic: string; key: string; value: string }[];
  passed: boolean;
}

const OUTCOMES = { good: ["ok", "good"], warning: ["alert", "warn"], bad: ["error", "bad"], skipped: ["minus", "quiet"] } as const;

const pluginApi = (config: Config): string => `connect/connector-plugins/${encodeURIComponent(config["connector.class"] ?? "")}/config`;

async function validate(config: Config): Promise<Validation> {
  const validation = await send<Validation>("PUT", `${pluginApi(config)}/validate`, config);
  // Kafka Connect lists settings that it does not know without a definition.
  return { ...validation, configs: validation.configs.filter(({ definition }) => definition) };
}

function TestReport({ report }: { report: Report }): JSX.Element {
  return (
    <Card title={report.passed ? "Test passed" : "Test failed"}>
      <ul class="checks">
        {report.steps.map(({ name, outcome, detail }, at) => <li key={at}><span class={OUTCOMES[outcome][1]} role="img" aria-label={outcome}><Icon name={OUTCOMES[outcome][0]} /></span><span><b>{name}</b> {detail}</span></li>)}
      </ul>
      {report.samples.length > 0 && <h3>Sample records</h3>}
      {report.samples.map(({ topic, key, value }, at) => <div key={at} class="sample"><small class="quiet">Topic {topic}, key {key || "null"}</small><Json text={value} /></div>)}
    </Card>
  );
}

function Findings({ validation: { error_count, configs, warnings = [] } }: { validation: Validation }): JSX.Element {
  const errors = configs.flatMap(({ definition: { name }, value }) => (value?.errors ?? []).map((error) => ({ name, error })))
    // An error that names several settings is reported for each of them.
    .filter(({ name, error }, at, all) => !error.includes(name) || all.findIndex((other) => other.error === error) === at);
  return (
    <>
      {error_count > 0 && (
        <Notice tone="bad">
          <b>{plural(errors.length, "error")} in the configuration</b>
          <ul class="findings">{errors.map(({ name, error }, at) => <li key={at}>{!error.includes(name) && name !== "connector.class" && <code>{name}</code>} {error}</li>)}</ul>
        </Notice>
      )}
      {warnings.length > 0 && <Notice tone="warn"><b>{plural(warnings.length, "warning")}</b><ul class="findings">{warnings.map((warning) => <li key={warning}>{warning}</li>)}</ul></Notice>}
    </>
  );
}

interface FormProps {
  plugin: Plugin | undefined;
  initial: Config;
  isNew: boolean;
  onSaved: (name: string) => void;
  onCancel: () => void;
  /** Shown beside the choice of form or JSON. */
  children?: ComponentChildren;
}

export function ConnectorForm({ plugin, initial, isNew, onSaved, onCancel, children }: FormProps): JSX.Element {
  const [config, setConfig] = useState(initial);
  /** The text while it is edited as JSON. */
  const [json, setJson] = useState<string>();
  const [validation, setValidation] = useState<Validation>();
  const [failure, setFailure] = useState<Failure>();
  /** Whether the user has asked for a validation; the first one only fetches the definitions. */
  const [isChecked, setChecked] = useState(false);
  const [report, setReport] = useState<Report | "unsupported">();
  const { run, isBusy, problem } = useAction();
  const results = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void validate(initial).then(setValidation, setFailure), []);
  useLayoutEffect(() => void (isChecked && results.current?.scrollIntoView({ block: "nearest" })), [validation, report, problem]);
  if (!validation) return <WaitingForConnect error={failure} />;
  const current = (): Config => ({ ...(json === undefined ? config : fromJson(json)), ...(!isNew && { name: initial.name ?? "" }) });
  const check = async (): Promise<[Config, Validation]> => {
    setReport(undefined);
    const checked = current();
    const result = await validate(checked);
    setConfig(checked);
    setValidation(result);
    setChecked(true);
    return [checked, result];
  };
  const test = async (): Promise<void> => {
    const [checked, { error_count }] = await check();
    if (error_count > 0) return;
    setReport(await send<Report>("PUT", `${pluginApi(checked)}/test`, checked).catch((error: unknown) => {
      // Only Ottla's workers can test.
      if (error instanceof Failure && [404, 405].includes(error.status)) return "unsupported" as const;
      throw error;
    }));
  };
  const save = async (): Promise<void> => {
    const shownWarnings = isChecked ? validation.warnings : undefined;
    const [checked, { error_count, warnings }] = await check();
    // New warnings are shown first; saving again accepts them.
    if (error_count > 0 || warnings?.some((warning) => !shownWarnings?.includes(warning))) return;
    const name = checked.name ?? "";
    await (isNew ? send("POST", "connect/connectors", { name, config: checked }) : send("PUT", `${connectorApi(name)}/config`, checked));
    onSaved(name);
  };
  const change = (name: string, value: string): void => {
    setConfig((before) => Object.fromEntries(Object.entries({ ...before, [name]: value }).filter(([key]) => key !== name || value !== "")));
    setReport(undefined);
  };
  const switchTo = (mode: string): void => void run(async () => {
    const edited = current();
    if (edited["connector.class"] !== config["connector.class"]) await check();
    setConfig(edited);
    setJson(mode === "json" ? toJson(edited) : undefined);
  });
  const hasWarnings = isChecked && validation.error_count === 0 && validation.warnings !== undefined;
  return (
    <form class="connector-form" onSubmit={(event) => { event.preventDefault(); void run(save); }}>
      <div class="tools">{children}<span class="spacer" /><Segmented label="Edit as" options={[["form", "Form"], ["json", "JSON"]]} value={json === undefined ? "form" : "json"} onChange={switchTo} /></div>
      <div class="stack">
        {json === undefined
          ? <Fields plugin={plugin} settings={validation.configs} config={config} isNew={isNew} showsErrors={isChecked} onChange={change} />
          : <Editor label="Connector JSON" language="json" rows={20} value={json} onChange={(text) => { setJson(text); setReport(undefined); }} />}
      </div>
      <div class="stack connector-side">
        <div class="buttons">
          <Button submit variant="main" disabled={isBusy}>{isNew ? "Create" : "Save"}{hasWarnings ? " anyway" : isNew ? " connector" : " and restart"}</Button>
          <Button icon="play" disabled={isBusy} onClick={() => void run(test)}>Test</Button>
          <Button variant="plain" onClick={onCancel}>Cancel</Button>
          {isBusy && <span class="quiet" role="status">Checking…</span>}
        </div>
        <div ref={results} class="stack connector-results">
          {problem && <Notice tone="bad">{problem}</Notice>}
          {isChecked && <Findings validation={validation} />}
          {report === "unsupported" ? <Notice tone="good">The configuration is valid. This worker cannot run further tests.</Notice> : report && <TestReport report={report} />}
        </div>
        {json === undefined && <Card title="JSON" actions={<Button icon="copy" variant="plain" small onClick={() => void copyText(toJson(config))}>Copy JSON</Button>}><Json text={toJson(config, true)} /></Card>}
        {plugin?.tested_with && <p class="quiet">{/^not tested/i.test(plugin.tested_with) ? `This connector is ${plugin.tested_with}` : `Tested with ${plugin.tested_with}`}.</p>}
      </div>
    </form>
  );
}
