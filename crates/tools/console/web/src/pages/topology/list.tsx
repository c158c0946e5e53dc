// The topology as a list of topics with their producers and consumers, for narrow screens.

import type { JSX } from "preact";
import { Icon } from "../../ui";
import type { FlowNode, Graph } from "./graph";
import { NodeCard } from "./node";

export function List({ graph, onSelect }: { graph: Graph; onSelect: (id: string) => void }): JSX.Element {
  const { nodes, edges } = graph;
  const card = (node: FlowNode): JSX.Element => <NodeCard key={node.id} node={node} onClick={() => onSelect(node.id)} />;
  const neighbors = (id: string, near: "from" | "to", far: "from" | "to"): FlowNode[] =>
    edges.flatMap((edge) => {
      const node = edge[near] === id ? nodes.get(edge[far]) : undefined;
      return node ? [{ ...node, rate: edge.rate, lag: edge.lag }] : [];
    });
  const isLinked = (id: string): boolean => edges.some(({ from, to }) => from === id || to === id);
  const entries = [...nodes.values()].filter(({ id, kind }) => kind === "topic" || !isLinked(id)).map((node) => {
    const [producers, consumers] = [neighbors(node.id, "to", "from"), neighbors(node.id, "from", "to")];
    // Orders of magnitude, so that entries do not swap places with every update.
    const weight = ([node, ...producers, ...consumers].some(({ state }) => state === "bad") ? 100 : 0) + Math.ceil(Math.log10(1 + node.rate));
    return { node, producers, consumers, weight };
  });
  return (
    <ul class="pipelines">
      {entries.sort((a, b) => b.weight - a.weight || a.node.id.localeCompare(b.node.id)).map(({ node, producers, consumers }) => (
        <li key={node.id}>
          {producers.map(card)}
          {producers.length > 0 && <Icon name="sortDown" size={14} />}
          {card(node)}
          {consumers.length > 0 && <Icon name="sortDown" size={14} />}
          {consumers.map(card)}
        </li>
      ))}
    </ul>
  );
}
