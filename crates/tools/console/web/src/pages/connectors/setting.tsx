// The input for one setting of a connector.

import type { JSX } from "preact";
import { Prose } from "../../ui";

export interface Setting {
  definition: { name: string; type: string; required: boolean; default_value: string | null; importance: string; documentation: string | null; group: string | null; display_name: string | null };
  value: { recommended_values: string[]; errors: string[]; visible: boolean } | null;
}

/** A setting that the worker has no definition of. */
export function customSetting(name: string, more: Partial<Setting["definition"]> = {}): Setting {
  return { definition: { name, type: "STRING", required: false, default_value: null, importance: "LOW", documentation: null, group: null, display_name: null, ...more }, value: null };
}

const LABELS: Record<string, string> = { "tasks.max": "Maximum tasks", "database.dbname": "Database", "key.converter": "Key converter", "value.converter": "Value converter" };
const ACRONYMS = /\b(url|uri|ssl|tls|id|aws|s3|http|jdbc|csv|json|xml|sql|pk|gcs|ddl|gtid)\b/g;

function labelOf({ name, display_name }: Setting["definition"]): string {
  const label = LABELS[name] ?? (display_name && display_name !== name ? display_name : name.replace(/[._]/g, " ").replace(ACRONYMS, (word) => word.toUpperCase()));
  return label.charAt(0).toUpperCase() + label.slice(1);
}

const OPTIONS_MAX = 500;

interface SettingProps {
  setting: Setting;
  /** Undefined if the config does not have it. */
  value: string | null | undefined;
  example?: string;
  /** The service that fills it. */
  service?: string;
  /** Values with their names, in place of the recommended ones. */
  choices?: Record<string, string>;
  showsErrors: boolean;
  onChange: (value: string) => void;
}

export function SettingInput({ setting: { definition, value: checked }, value: given, example, service, choices, showsErrors, onChange }: SettingProps): JSX.Element {
  const { name, type, default_value: fallback } = definition;
  const value = given ?? "";
  const id = `setting-${name}`;
  const errors = showsErrors ? (checked?.errors ?? []) : [];
  const names = choices ?? Object.fromEntries((type === "BOOLEAN" ? ["true", "false"] : (checked?.recommended_values ?? [])).map((option) => [option, option]));
  const options = Object.keys(names).slice(0, OPTIONS_MAX);
  const isList = type === "LIST";
  const listed = value.split(",").map((part) => part.trim()).filter(Boolean);
  const toggle = (option: string): void => onChange((listed.includes(option) ? listed.filter((other) => other !== option) : [...listed, option]).join(","));
  const common = { id, value, "aria-describedby": `${id}-about`, "aria-invalid": errors.length > 0 };
  const placeholder = service ? `From service ${service}` : (fallback || (example && type !== "PASSWORD" ? `e.g. ${example}` : ""));
  const input = { ...common, placeholder, spellcheck: false, onInput: (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value) };
  const isMasked = type === "PASSWORD" && !value.startsWith("${");
  const list = !isList && options.length > 0 ? `${id}-list` : undefined;
  return (
    <div class="field setting">
      <div><label for={id}>{labelOf(definition)}{definition.required && !service && <span class="bad" title="Required"> *</span>}</label><span class="mono quiet">{name}</span></div>
      {!isList && options.length > 0 && options.length < 20 ? (
        <select {...common} onChange={(event) => onChange(event.currentTarget.value)}>
          <option value="">{fallback ? `Default (${fallback})` : name.endsWith(".converter") ? "Worker's default" : "Not set"}</option>
          {[...new Set([...options, value])].filter(Boolean).map((option) => <option key={option} value={option}>{names[option] ?? option}</option>)}
        </select>
      ) : value.includes("\n") ? <textarea {...input} rows={4} /> : (
        <input {...input} {...(isMasked ? { type: "password" } : { type: "text", list })} autocomplete={type === "PASSWORD" ? "new-password" : "off"} />
      )}
      {!isList && options.length >= 20 && <datalist id={`${id}-list`}>{options.map((option) => <option key={option} value={option} />)}</datalist>}
      {isList && options.length > 0 && <div class="setting-options">{options.map((option) => <button key={option} type="button" aria-pressed={listed.includes(option)} onClick={() => toggle(option)}>{option}</button>)}</div>}
      {errors.map((error) => <p key={error} class="setting-error" role="alert">{error}</p>)}
      <p id={`${id}-about`}><Prose text={definition.documentation ?? ""} /></p>
    </div>
  );
}
