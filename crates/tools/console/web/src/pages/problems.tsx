// A list of problems, each linked to the page on which it is fixed.

import "./overview.css";
import type { JSX } from "preact";
import { Icon, type Problem } from "../ui";

export function ProblemList({ problems }: { problems: Problem[] }): JSX.Element {
  return (
    <ul class="problem-list" aria-label="Problems">
      {problems.map(({ kind, subject, level, title, advice, link }) => (
        <li key={`${kind} ${subject}`}>
          <span class={level === "error" ? "bad" : "warn"} role="img" aria-label={level}><Icon name={level === "error" ? "error" : "alert"} size={17} /></span>
          <div><a href={link}>{title}</a><p>{advice}</p></div>
          <Icon name="next" />
        </li>
      ))}
    </ul>
  );
}
