// CodeMirror in a shadow root. There it uses constructed style sheets, which the Content Security
// Policy allows, instead of an inline <style>, which it does not.

import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { bracketMatching, HighlightStyle, indentOnInput, StreamLanguage, syntaxHighlighting } from "@codemirror/language";
import { protobuf } from "@codemirror/legacy-modes/mode/protobuf";
import { standardSQL } from "@codemirror/legacy-modes/mode/sql";
import { Compartment, type Extension } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { JSX } from "preact";
import { useImperativeHandle, useLayoutEffect, useRef } from "preact/hooks";
import { completion } from "./codemirror-completion";
import { type EditorProps, LINE_HEIGHT } from "./editor";

const LANGUAGES = { json: json(), protobuf: StreamLanguage.define(protobuf), sql: StreamLanguage.define(standardSQL), text: [] };
const COLORS = HighlightStyle.define([
  { tag: [tags.propertyName, tags.keyword], color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: tags.comment, color: "var(--quiet)" },
]);

function extensions({ label, language, rows }: EditorProps): Extension {
  return [
    LANGUAGES[language],
    EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
    EditorView.theme({
      "&": { maxHeight: "56vh" },
      "&.cm-focused": { outline: "none" },
      ".cm-scroller": { font: `12.5px/${LINE_HEIGHT}px var(--mono)`, overflow: "auto" },
      ".cm-content, .cm-gutter": { minHeight: `${rows * LINE_HEIGHT + 12}px` },
      ".cm-content": { padding: "6px 0", caretColor: "var(--text)" },
      ".cm-gutters": { background: "var(--sunken)", color: "var(--quiet)", borderRight: "1px solid var(--line)" },
      ".cm-lineNumbers .cm-gutterElement": { minWidth: "32px", paddingRight: "8px" },
      ".cm-line": { paddingInline: "10px" },
      "&.cm-focused .cm-matchingBracket": { background: "var(--accent-soft)" },
    }),
  ];
}

export function CodeMirror(props: EditorProps): JSX.Element {
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<{ view: EditorView; options: Compartment } | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    if (!host.current) return;
    const root = host.current.attachShadow({ mode: "open" });
    const options = new Compartment();
    const report = EditorView.updateListener.of(({ docChanged, state }) => {
      if (docChanged && !state.doc.eq(state.toText(latest.current.value))) latest.current.onChange(state.doc.toString());
    });
    const keys = keymap.of([...defaultKeymap.filter(({ key }) => key !== "Mod-Enter"), ...historyKeymap]);
    const all = [lineNumbers(), history(), bracketMatching(), indentOnInput(), EditorView.lineWrapping, syntaxHighlighting(COLORS), completion(latest), keys, report, options.of(extensions(props))];
    const view = new EditorView({ root, parent: root, doc: props.value, extensions: all });
    editor.current = { view, options };
    return () => view.destroy();
  }, []);
  useLayoutEffect(() => editor.current?.view.dispatch({ effects: editor.current.options.reconfigure(extensions(props)) }), [props.language, props.label]);
  useLayoutEffect(() => {
    const view = editor.current?.view;
    if (view && !view.state.doc.eq(view.state.toText(props.value))) view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: props.value } });
  }, [props.value]);
  useImperativeHandle(props.handle ?? null, () => ({
    focus: () => editor.current?.view.focus(),
    insert: (text) => {
      const view = editor.current?.view;
      view?.dispatch(view.state.replaceSelection(text), { scrollIntoView: true });
      view?.focus();
    },
  }), []);
  return <div ref={host} />;
}
