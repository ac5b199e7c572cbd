/**
 * The Walrus logo.
 *
 * @module
 */

import type { JSX } from "preact";

/** A walrus head with two tusks, as inline SVG. */
export function Logo(): JSX.Element {
  return (
    <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
      <path
        class="head"
        d="M12 2.5c-5.2 0-8.5 3.4-8.5 7.6 0 2.9 1.7 4.9 4 4.9h9c2.3 0 4-2 4-4.9 0-4.2-3.3-7.6-8.5-7.6Z"
      />
      <path
        class="tusk"
        d="M7.6 12.6h2.8l-.7 8.3c-.1.8-.8.8-1 .1ZM13.6 12.6h2.8l-1.1 8.4c-.2.7-.9.7-1-.1Z"
      />
      <circle class="eye" cx="8.7" cy="7.9" r="1" />
      <circle class="eye" cx="15.3" cy="7.9" r="1" />
    </svg>
  );
}
