// Turns the registry's incompatibility messages, which are not JSON, into sentences.

import type { JSX } from "preact";
import { Notice } from "../../ui";

const REASON = /^\{errorType:(["'])(\w+)\1, description:\1(.*?)["'](?:, additionalInfo:'(.*)')?\}$/s;

const REMEDIES: [RegExp, string][] = [
  [/MISSING_DEFAULT_VALUE/, "A field that the reading schema has and the writing schema lacks needs a default value."],
  [/MISSING_ENUM_SYMBOLS|ENUM_ARRAY_(NARROWED|CHANGED)/, "Keep all symbols of the enum."],
  [/NAME_MISMATCH/, "Keep the name, or list the old one in aliases."],
  [/MISSING_UNION_BRANCH/, "Keep all types of the union."],
  [/TYPE_MISMATCH|TYPE_(CHANGED|NARROWED)|KIND_CHANGED/, "Keep the type, and add a new field for the new one."],
  [/REQUIRED.*ADDED/, "Make the new field optional, or give it a default value."],
  [/ADDED_TO_OPEN_CONTENT_MODEL/, "The other schema allows any additional property, so records may already have this one with another type."],
  [/MESSAGE_REMOVED/, "Keep the message, even if it is no longer used."],
];

export function Incompatible({ messages }: { messages: string[] }): JSX.Element {
  const version = messages.map((message) => /^\{oldSchemaVersion: (\d+)\}$/.exec(message)?.[1]).find(Boolean);
  const level = messages.map((message) => /^\{.*compatibility: '(\w+)'\}$/.exec(message)?.[1]).find(Boolean);
  const reasons = messages.filter((message) => !/^\{(oldSchema|validateFields|compatibility)/.test(message));
  return (
    <Notice tone="bad">
      <b>Not compatible with {version ? `version ${version}` : "an earlier version"}{level && ` (${level})`}</b>
      <ul class="reasons">
        {reasons.map((message, at) => {
          const [, , type, description, detail] = REASON.exec(message) ?? [];
          if (!type || !description) return <li key={at}>{message}</li>;
          const remedy = REMEDIES.find(([pattern]) => pattern.test(type))?.[1];
          return <li key={at} title={type}>{description}{detail && !description.includes(detail) && ` (${detail})`}.{remedy && <small>{remedy}</small>}</li>;
        })}
      </ul>
    </Notice>
  );
}
