// What a list shows while it has no entries: what belongs there, and how to add the first.

import type { ComponentChildren, JSX } from "preact";
import { Button } from "./button";
import { Icon, type IconName } from "./icon";
import { copyText } from "./toast";

/** A command or setting with a copy button. */
export function Command({ text }: { text: string }): JSX.Element {
  return (
    <div class="command">
      <pre class="code" tabIndex={0}>{text}</pre>
      <Button icon="copy" variant="plain" small label="Copy" onClick={() => void copyText(text)} />
    </div>
  );
}

interface EmptyStateProps {
  icon: IconName;
  title: string;
  /** A command that does the same in a terminal. */
  command?: string;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

export function EmptyState({ icon, title, command, actions, children }: EmptyStateProps): JSX.Element {
  return (
    <div class="empty-state">
      <Icon name={icon} size={22} />
      <b>{title}</b>
      {children && <p>{children}</p>}
      {actions && <div class="buttons">{actions}</div>}
      {command && <Command text={command} />}
    </div>
  );
}
