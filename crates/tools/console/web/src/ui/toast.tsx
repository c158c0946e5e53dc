// Short confirmations in a corner of the window. They survive navigation.

import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { Button } from "./button";
import { Icon } from "./icon";

interface Toast {
  id: number;
  text: string;
  tone: "good" | "bad";
}

const VISIBLE_MS = 5000;
const TOASTS_MAX = 4;
let nextId = 0;
let show: ((toast: Toast) => void) | undefined;

/** Confirms an action. An error stays until it is dismissed. */
export function toast(text: string, tone: Toast["tone"] = "good"): void {
  nextId += 1;
  show?.({ id: nextId, text, tone });
}

/** The response to an erasure. A deletion that goes to the trash has none. */
export type Erasure = { not_erased: string[] } | undefined;

/** Names what still has a copy of erased records. It stays until it is dismissed. */
export function toastCopies(copies: Iterable<string>): void {
  const all = [...new Set(copies)];
  if (all.length > 0) toast(all.map((copy) => `Not erased: ${copy}.`).join(" "), "bad");
}

export async function copyText(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    toast("Copied to the clipboard");
  } catch {
    toast("Cannot copy: browsers allow clipboard access only over HTTPS or on localhost.", "bad");
  }
}

export function Toasts(): JSX.Element {
  const [toasts, setToasts] = useState<Toast[]>([]);
  const dismiss = (id: number): void => setToasts((all) => all.filter((other) => other.id !== id));
  useLayoutEffect(() => {
    show = (added) => {
      setToasts((all) => [...all, added].slice(-TOASTS_MAX));
      if (added.tone === "good") setTimeout(() => dismiss(added.id), VISIBLE_MS);
    };
  }, []);
  return (
    <div class="toasts" role="log" aria-label="Notifications">
      {toasts.map(({ id, text, tone }) => (
        <div key={id} class={`toast ${tone}`}>
          <Icon name={tone === "good" ? "ok" : "error"} />
          <span>{text}</span>
          <Button icon="close" variant="plain" small label="Dismiss" onClick={() => dismiss(id)} />
        </div>
      ))}
    </div>
  );
}
