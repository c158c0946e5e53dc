// The text of a schema with line numbers, its differences from another, and its references.

import "../schemas.css";
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { difference } from "../../difference";
import { highlight, type Language } from "../../json";
import { Icon, plural, to } from "../../ui";
import type { Reference } from "./registry";

/** Unchanged lines shown around a change. */
const CONTEXT = 4;

export function Source({ text, language }: { text: string; language: Language }): JSX.Element {
  return (
    <div class="source" role="group" aria-label="Schema text" tabIndex={0}>
      {text.split("\n").map((line, at) => <div key={at}><i>{at + 1}</i><span>{highlight(line, language)}</span></div>)}
    </div>
  );
}

export function Diff({ before, after, language }: { before: string; after: string; language: Language }): JSX.Element {
  const [isWhole, setWhole] = useState(false);
  const lines = useMemo(() => difference(before, after), [before, after]);
  const isShown = lines.map((_, at) => isWhole || lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(({ sign }) => sign !== " "));
  let [old, now] = [0, 0];
  return (
    <div class="source" role="group" aria-label="Differences" tabIndex={0}>
      {lines.map(({ sign, line }, at) => {
        if (sign !== "+") old += 1;
        if (sign !== "-") now += 1;
        if (isShown[at]) {
          return <div key={at} class={{ "+": "added", "-": "removed", " ": undefined }[sign]}><i>{sign !== "+" && old}</i><i>{sign !== "-" && now}</i><b>{sign}</b><span>{highlight(line, language)}</span></div>;
        }
        if (at > 0 && !isShown[at - 1]) return null;
        const next = isShown.indexOf(true, at);
        return <button key={at} type="button" onClick={() => setWhole(true)}><Icon name="expand" size={14} />{plural((next < 0 ? lines.length : next) - at, "unchanged line")}</button>;
      })}
    </div>
  );
}

export function VersionLink({ subject, version }: { subject: string; version: number }): JSX.Element {
  return <a href={`${to("schemas", subject)}?version=${version}`}>{subject} v{version}</a>;
}

export function References({ references }: { references: Reference[] }): JSX.Element {
  return <ul class="references" aria-label="References">{references.map((reference) => <li key={reference.name}><code>{reference.name}</code> <VersionLink {...reference} /></li>)}</ul>;
}
