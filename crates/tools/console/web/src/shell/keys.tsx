// Keyboard shortcuts, and the dialog that lists them.

import type { JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { Dialog, go } from "../ui";
import { PAGES } from "./pages";

export const PALETTE_KEY = /Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘K" : "Ctrl K";

function isTyping(event: Event): boolean {
  // The path also reaches into an editor's shadow root.
  const [target] = event.composedPath();
  return target instanceof HTMLElement && (target.isContentEditable || target.matches("input:not([type=checkbox]), textarea, select"));
}

/** Focuses the first link or button of the next or previous row. */
function step(by: number): void {
  const links = [...document.querySelectorAll<HTMLElement>("main tbody tr:not(.gap)")].flatMap((row) => row.querySelector<HTMLElement>("a, button") ?? []);
  const at = links.findIndex((link) => link === document.activeElement);
  links[Math.min(links.length - 1, Math.max(0, at + by))]?.focus();
}

export function useKeys(open: (overlay: "palette" | "shortcuts") => void): void {
  useLayoutEffect(() => {
    let isGoing = false;
    const press = (event: KeyboardEvent): void => {
      if (document.querySelector("dialog[open]")) return;
      if (event.key === "k" && (event.ctrlKey || event.metaKey)) {
        event.preventDefault();
        open("palette");
      }
      if (isTyping(event) || event.ctrlKey || event.metaKey || event.altKey) return;
      const page = isGoing && PAGES.find(({ key }) => key === event.key);
      isGoing = !page && event.key === "g";
      if (page) go(page.to);
      else if (event.key === "j") step(1);
      else if (event.key === "k") step(-1);
      else if (event.key === "?") open("shortcuts");
      else if (event.key === "/") {
        event.preventDefault();
        const filter = document.querySelector<HTMLInputElement>("main input[type=search]");
        if (filter) filter.focus();
        else open("palette");
      }
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
}

export function Shortcuts({ onClose }: { onClose: () => void }): JSX.Element {
  const general: [string[], string][] = [[[PALETTE_KEY], "Command palette"], [["/"], "Filter this page"], [["j"], "Next row"], [["k"], "Previous row"], [["Enter"], "Open the row"], [["Esc"], "Close, or stop reading"]];
  const pages = PAGES.map(({ name, key }): [string[], string] => [["g", key], name]);
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <div class="pair">
        {[general, pages].map((list, at) => (
          <dl key={at} class="shortcuts">
            {list.map(([keys, action]) => <div key={action}><dt>{action}</dt><dd>{keys.map((key, nth) => <kbd key={nth}>{key}</kbd>)}</dd></div>)}
          </dl>
        ))}
      </div>
    </Dialog>
  );
}
