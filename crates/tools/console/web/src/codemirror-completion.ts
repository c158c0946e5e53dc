// The editor's list of suggestions.

import { acceptCompletion, autocompletion, type CompletionSource, moveCompletionSelection } from "@codemirror/autocomplete";
import type { Extension } from "@codemirror/state";
import { type Command, EditorView, keymap } from "@codemirror/view";
import type { EditorProps } from "./editor";

const THEME = EditorView.theme({
  ".cm-tooltip": { background: "var(--surface)", border: "1px solid var(--edge)", borderRadius: "var(--radius-small)", boxShadow: "var(--shadow-floating)", overflow: "hidden" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul": { font: "12.5px var(--mono)", maxHeight: "none" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li": { display: "flex", justifyContent: "space-between", gap: "16px", padding: "0 10px", lineHeight: "24px" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]": { background: "var(--accent-soft)", color: "var(--text)", boxShadow: "inset 2px 0 var(--accent)" },
  ".cm-completionDetail": { color: "var(--quiet)", fontStyle: "normal" },
});

/** Does nothing without a list, so that Tab then leaves the editor. */
const acceptSelectedOrFirst: Command = (view) => acceptCompletion(view) || (moveCompletionSelection(true)(view) && acceptCompletion(view));

export function completion(latest: { current: EditorProps }): Extension {
  if (!latest.current.complete) return [];
  const source: CompletionSource = async (context) => {
    // The suggestions are filtered for this text, so they must not be shown for a later one.
    context.addEventListener("abort", () => undefined, { onDocChange: true });
    const found = await latest.current.complete?.(context.state.doc.toString(), context.pos, context.explicit);
    return found ? { ...found, filter: false } : null;
  };
  // Nothing is selected at first, so that Enter starts a new line and does not change the last word.
  const list = autocompletion({ override: [source], icons: false, selectOnOpen: false, interactionDelay: 0 });
  return [list, keymap.of([{ key: "Tab", run: acceptSelectedOrFirst }]), THEME];
}
