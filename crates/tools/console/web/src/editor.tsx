// A code editor. CodeMirror is loaded when the first one is shown.

import "./editor.css";
import type { JSX } from "preact";
import type { Language } from "./json";
import { lazy } from "./ui";

export interface EditorProps {
  label: string;
  language: Language | "sql";
  value: string;
  onChange: (text: string) => void;
  /** The least height, in lines. */
  rows: number;
}

export const LINE_HEIGHT = 20;
const CodeMirror = lazy(async () => (await import("./codemirror")).CodeMirror, null);

export function Editor(props: EditorProps): JSX.Element {
  return <div class="editor" style={{ minHeight: `${props.rows * LINE_HEIGHT + 14}px` }}><CodeMirror {...props} /></div>;
}
