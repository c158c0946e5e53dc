// A panel at the right edge. The page behind it stays usable; Escape closes it.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Button } from "./button";
import { Icon, type IconName } from "./icon";

interface SidePanelProps {
  title: string;
  subtitle?: string;
  icon?: IconName;
  large?: boolean;
  footer?: ComponentChildren;
  onClose: () => void;
  children: ComponentChildren;
}

export function SidePanel({ title, subtitle, icon, large, footer, onClose, children }: SidePanelProps): JSX.Element {
  const panel = useRef<HTMLDivElement>(null);
  const close = useRef(onClose);
  close.current = onClose;
  useLayoutEffect(() => {
    const opener = document.activeElement;
    panel.current?.focus({ preventScroll: true });
    const press = (event: KeyboardEvent): void => {
      if (event.key === "Escape" && !document.querySelector("dialog[open], :popover-open")) close.current();
    };
    addEventListener("keydown", press);
    return () => {
      removeEventListener("keydown", press);
      if (opener instanceof HTMLElement && panel.current?.contains(document.activeElement)) opener.focus({ preventScroll: true });
    };
  }, []);
  return (
    <div ref={panel} class={large ? "side-panel large" : "side-panel"} role="dialog" aria-label={title} tabIndex={-1}>
      <div class="side-panel-header">
        {icon && <Icon name={icon} size={18} />}
        <div><h2>{title}</h2>{subtitle && <small>{subtitle}</small>}</div>
        <Button icon="close" variant="plain" label="Close" onClick={onClose} />
      </div>
      <div class="side-panel-body" tabIndex={0}>{children}</div>
      {footer && <div class="side-panel-footer">{footer}</div>}
    </div>
  );
}
