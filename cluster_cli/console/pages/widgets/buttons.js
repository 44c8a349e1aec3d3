// Buttons and menus of actions.

import { h } from "../core/dom.js";
import { mayRun } from "../core/roles.js";
import { icon } from "./icons.js";

// `subject` completes the accessible name, as in "Move WEB", where a page has several buttons with one label.
export function button(label, onclick, { icon: name, kind = "", subject = "", iconOnly = false } = {}) {
  const attributes = {
    type: "button",
    onclick,
    "aria-label": (subject || iconOnly) && `${label} ${subject}`.trim(),
    title: iconOnly && label,
  };
  return h(`button.${kind}.${iconOnly ? "icon-only" : ""}`, attributes, name && icon(name), !iconOnly && label);
}

export const submitButton = (label, kind = "primary") => h(`button.${kind}`, { type: "submit" }, label);

// False entries are skipped, and so are those whose `command` the user's role does not allow.
const offered = (entries) => entries.filter((entry) => entry && (!entry.command || mayRun(entry.command)));

// A button that opens a menu of { label, icon, danger, command, run }.
export function menu(subject, entries) {
  const items = offered(entries);
  if (!items.length) return null;
  const options = { icon: "more", iconOnly: true, subject: `for ${subject}` };
  const opener = button("More actions", (event) => openMenu(event.currentTarget, items), options);
  opener.setAttribute("aria-haspopup", "menu");
  return opener;
}

// Shows the entries that are named in `prominent` as buttons, and the others in a menu.
export function actionBar(subject, entries, prominent) {
  const all = offered(entries);
  const asButton = ({ label, icon, run }) => button(label, run, { icon, subject });
  return [
    all.filter((each) => prominent.includes(each.label)).map(asButton),
    menu(subject, all.filter((each) => !prominent.includes(each.label))),
  ];
}

// The menu is placed outside the page's content, so that live updates do not close it.
function openMenu(opener, items) {
  const close = () => {
    list.hidePopover();
    opener.focus();
  };
  const item = ({ label, icon: name, danger, run }) => {
    const onclick = () => {
      close();
      run();
    };
    return h(`button.${danger ? "bad" : ""}`, { type: "button", role: "menuitem", onclick }, name && icon(name), label);
  };
  const onkeydown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const buttons = [...list.children];
    if (step) buttons.at((buttons.indexOf(globalThis.document.activeElement) + step) % buttons.length).focus();
    else if (event.key === "Escape" || event.key === "Tab") close();
    else return;
    event.preventDefault();
  };
  const ontoggle = (event) => event.newState === "closed" && list.remove();
  const list = h("div.menu", { popover: "auto", role: "menu", onkeydown, ontoggle }, items.map(item));
  globalThis.document.querySelector("#column").append(list);
  list.showPopover();
  placeBeside(list, opener.getBoundingClientRect());
  list.firstChild.focus();
}

function placeBeside(list, { top, bottom, right }) {
  const fitsBelow = bottom + list.offsetHeight + 8 < globalThis.innerHeight;
  list.style.top = `${Math.max(8, fitsBelow ? bottom + 4 : top - list.offsetHeight - 4)}px`;
  list.style.left = `${Math.max(8, right - list.offsetWidth)}px`;
}
