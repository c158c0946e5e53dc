// A code editor. CodeMirror is loaded when the first one is shown.

import "./editor.css";
import type { JSX, Ref } from "preact";
import type { Language } from "./json";
import { lazy } from "./ui";

export interface Suggestion {
  label: string;
  detail: string;
  /** The text to insert. */
  apply: string;
}

/** What can replace a range of the text, the best first. */
export interface Suggestions {
  from: number;
  to: number;
  options: Suggestion[];
}

export interface EditorHandle {
  focus: () => void;
  /** Replaces the selection, and takes the focus. */
  insert: (text: string) => void;
}

export interface EditorProps {
  label: string;
  language: Language | "sql";
  value: string;
  onChange: (text: string) => void;
  /** The least height, in lines. */
  rows: number;
  /** `isExplicit` is true after Ctrl+Space, and false while typing. */
  complete?: (text: string, at: number, isExplicit: boolean) => Promise<Suggestions | null>;
  handle?: Ref<EditorHandle>;
}

export const LINE_HEIGHT = 20;
const CodeMirror = lazy(async () => (await import("./codemirror")).CodeMirror, null);

export function Editor(props: EditorProps): JSX.Element {
  return <div class="editor" style={{ minHeight: `${props.rows * LINE_HEIGHT + 14}px` }}><CodeMirror {...props} /></div>;
}
