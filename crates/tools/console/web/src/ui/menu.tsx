// A button that opens a list of actions.

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Icon, type IconName } from "./icon";

export interface MenuItem {
  label: string;
  icon: IconName;
  danger?: boolean;
  onSelect: () => void;
}

const MARGIN = 8;

function Popup({ anchor, items, onClose }: { anchor: HTMLElement; items: MenuItem[]; onClose: () => void }): JSX.Element {
  const popup = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = popup.current;
    if (!element) return;
    element.showPopover();
    const { right, top, bottom } = anchor.getBoundingClientRect();
    const fitsBelow = bottom + element.offsetHeight + MARGIN < innerHeight;
    element.style.top = `${fitsBelow ? bottom + 4 : top - element.offsetHeight - 4}px`;
    element.style.left = `${Math.max(MARGIN, right - element.offsetWidth)}px`;
    element.querySelector("button")?.focus();
  }, []);
  const move = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    const buttons = [...(popup.current?.querySelectorAll("button") ?? [])];
    buttons.at((buttons.findIndex((button) => button === document.activeElement) + step) % buttons.length)?.focus();
  };
  const select = (item: MenuItem): void => {
    onClose();
    anchor.focus();
    item.onSelect();
  };
  return (
    <div ref={popup} class="menu" popover="auto" role="menu" onKeyDown={move} onToggle={(event) => event.newState === "closed" && onClose()}>
      {items.map((item) => (
        <button key={item.label} type="button" role="menuitem" class={item.danger ? "danger" : undefined} onClick={() => select(item)}>
          <Icon name={item.icon} />{item.label}
        </button>
      ))}
    </div>
  );
}

/** With `text` it is a labeled button, otherwise three dots; `small` suits a table row. */
export function Menu({ label, text, items, small }: { label: string; text?: string; items: MenuItem[]; small?: boolean }): JSX.Element {
  const [anchor, setAnchor] = useState<HTMLElement>();
  // A press on the button dismisses an open popup; the click that follows must not open it again.
  const wasOpen = useRef(false);
  const toggle = (button: HTMLElement): void => {
    setAnchor(wasOpen.current ? undefined : button);
    wasOpen.current = false;
  };
  const classes = [text === undefined && "square", small && "small plain"].filter(Boolean).join(" ");
  return (
    <>
      <button type="button" class={classes} aria-label={label} aria-haspopup="menu" aria-expanded={anchor !== undefined} onPointerDown={() => (wasOpen.current = anchor !== undefined)} onClick={(event) => toggle(event.currentTarget)}>
        {text}<Icon name={text === undefined ? "more" : "expand"} />
      </button>
      {anchor && <Popup anchor={anchor} items={items} onClose={() => setAnchor(undefined)} />}
    </>
  );
}
