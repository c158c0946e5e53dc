// The card of one node, in the graph and in lists.

import type { ButtonHTMLAttributes, JSX } from "preact";
import { Icon } from "../../ui";
import { caption, type FlowNode, kindOf, lagText } from "./graph";

const TASKS_SHOWN = 12;

interface NodeCardProps extends ButtonHTMLAttributes<HTMLButtonElement> {
  node: FlowNode;
  isSelected?: boolean;
  isDimmed?: boolean;
}

export function NodeCard({ node, isSelected, isDimmed, ...attributes }: NodeCardProps): JSX.Element {
  const { title, icon, color } = kindOf(node);
  const classes = ["node", `is-${node.state}`, node.count > 1 && "folded", isDimmed && "dimmed"].filter(Boolean).join(" ");
  // Failed tasks come first, so that each of them is in sight.
  const tasks = node.tasks?.toSorted((a, b) => Number(b.state === "FAILED") - Number(a.state === "FAILED")).slice(0, TASKS_SHOWN);
  return (
    <button type="button" class={classes} aria-pressed={isSelected} title={`${title} ${node.label}`} {...attributes}>
      <span class={`node-icon series-${color}`}><Icon name={node.state === "bad" ? "error" : icon} /></span>
      <span class="node-text">
        <span class="visually-hidden">{title} </span>
        <b>{node.label}</b> <small>{caption(node)}</small>
      </span>
      {node.group !== undefined && node.lag > 0 && <span class="node-lag"> lag {lagText(node)}</span>}
      {tasks && <span class="node-tasks" aria-hidden="true">{tasks.map(({ id, state }) => <i key={id} class={state.toLowerCase()} />)}</span>}
    </button>
  );
}
