// A list of problems, each linked to the page on which it is fixed.

import "./overview.css";
import type { JSX } from "preact";
import { Icon, type Problem } from "../ui";

const AFFECTED_SHOWN = 8;

function affected(affects: Problem["affects"]): string {
  // Jobs and groups say more than topics, and come last.
  const names = affects.slice(-AFFECTED_SHOWN).toReversed().map(({ type, kind, tenant, name }) => `${kind ?? type} ${[tenant, name].filter(Boolean).join("/")}`);
  const more = affects.length - names.length;
  return more > 0 ? `${names.join(", ")} and ${more} more` : names.join(", ");
}

export function ProblemList({ problems, label = "Problems" }: { problems: Problem[]; label?: string }): JSX.Element {
  return (
    <ul class="problem-list" aria-label={label}>
      {problems.map(({ kind, subject, level, state, title, cause, affects, advice, since_ms, link, delivery_note }) => (
        <li key={`${kind} ${subject}`}>
          <span class={level === "error" ? "bad" : "warn"} role="img" aria-label={level}><Icon name={level === "error" ? "error" : "alert"} size={17} /></span>
          <div>
            <a href={link}>{title}</a>
            {delivery_note && <p><strong>{delivery_note}</strong></p>}
            {state === "unknown" && <p>Unknown: it cannot be checked now. This is its last known state.</p>}
            {cause !== null && <p>Cause: {cause}</p>}
            {affects.length > 0 && <p>Affects {affected(affects)}.</p>}
            <p>Since {new Date(since_ms).toLocaleString()}. {advice}</p>
          </div>
          <Icon name="next" />
        </li>
      ))}
    </ul>
  );
}
