// Short messages about actions that are in progress or have ended.

import { h } from "../core/dom.js";
import { button } from "./buttons.js";
import { TONE_ICONS, icon } from "./icons.js";

const SHOWN_MS = 5_000;
const TOASTS_MAX = 3;

// Bad news stays until it is dismissed, or until the same `action`, which is named by its title, has another result.
// The notes of a success stay until they are dismissed, or until the next action has ended.
// A note is a text or an element. `controls` are the buttons and links of the next steps. Returns the toast.
export function toast(text, { tone = "good", notes = [], controls = [], action = "" } = {}) {
  const area = document.querySelector("#toasts");
  const offered = controls.flat().filter(Boolean);
  const paragraph = (note) => (typeof note === "string" ? h("p.lines", note) : note);
  const made = h(
    `div.toast.${tone}`,
    icon(TONE_ICONS[tone]),
    h("div", h("strong", text), notes.map(paragraph), offered.length > 0 && h("p.toast-controls", offered)),
    button("Dismiss", () => made.remove(), { icon: "close", iconOnly: true, kind: "ghost" }),
  );
  made.dataset.action = action;
  for (const earlier of [...area.children]) {
    if (earlier.matches(".good") || (action && earlier.dataset.action === action)) earlier.remove();
  }
  area.append(made);
  if (area.children.length > TOASTS_MAX) (area.querySelector(".toast.info") ?? area.firstChild).remove();
  if (tone === "good" && !notes.length && !offered.length) setTimeout(() => made.remove(), SHOWN_MS);
  return made;
}
