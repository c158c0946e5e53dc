// Buttons, and groups of them that choose one value.

import type { ComponentChildren, JSX } from "preact";
import { Icon, type IconName } from "./icon";

interface ButtonProps {
  icon?: IconName;
  /** `main` is a page's primary action; `plain` has no border. */
  variant?: "main" | "danger" | "plain";
  small?: boolean;
  /** The accessible name and tooltip; required if there is only an icon. */
  label?: string;
  /** Makes it a link. */
  href?: string;
  submit?: boolean;
  disabled?: boolean;
  onClick?: (event: MouseEvent) => void;
  children?: ComponentChildren;
}

export function Button({ icon, variant, small, label, href, submit, disabled, onClick, children }: ButtonProps): JSX.Element {
  const classes = ["button", variant, small && "small", !children && "square"].filter(Boolean).join(" ");
  const common = { class: classes, title: label, "aria-label": label, onClick };
  const content = <>{icon && <Icon name={icon} size={small ? 14 : 16} />}{children}</>;
  if (href !== undefined) return <a href={href} {...common}>{content}</a>;
  return <button type={submit ? "submit" : "button"} disabled={disabled} {...common}>{content}</button>;
}

interface SegmentedProps<Value> {
  label: string;
  options: readonly (readonly [Value, string])[];
  value: Value;
  onChange: (value: Value) => void;
}

export function Segmented<Value extends string>({ label, options, value, onChange }: SegmentedProps<Value>): JSX.Element {
  return (
    <div class="segmented" role="group" aria-label={label}>
      {options.map(([option, text]) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>{text}</button>
      ))}
    </div>
  );
}
