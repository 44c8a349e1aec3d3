// The tabs of a page. The address names the selected one, as in #group=WEB&tab=logs.

import { h } from "../core/dom.js";

const SUFFIX = /&tab=([a-z]+)$/;

// The address of the current page, without its tab.
export const pageHash = () => location.hash.replace(SUFFIX, "");

// Each tab is { title, content, refresh, close }. Only the selected one is refreshed, and close() runs when it is left.
export class Tabs {
  constructor(label, tabs) {
    this.tabs = tabs.map((tab) => this.withElements(tab));
    const attributes = { role: "tablist", "aria-label": label, onkeydown: (event) => this.keyPressed(event) };
    this.list = h("div.tabs", attributes, this.tabs.map((tab) => tab.button));
    this.panels = this.tabs.map((tab) => tab.panel);
    const wanted = location.hash.match(SUFFIX)?.[1];
    this.mark(this.tabs.find((tab) => tab.id === wanted) ?? this.tabs[0]);
  }

  withElements(given) {
    const id = given.title.toLowerCase();
    const attributes = { type: "button", role: "tab", id: `tab-${id}`, "aria-controls": `panel-${id}` };
    const button = h("button", attributes, { onclick: () => this.select(tab) }, given.title);
    const panel = h("div", { role: "tabpanel", id: `panel-${id}`, "aria-labelledby": `tab-${id}` }, given.content);
    const tab = { ...given, id, button, panel };
    return tab;
  }

  mark(selected) {
    this.selected = selected;
    for (const tab of this.tabs) {
      tab.button.setAttribute("aria-selected", tab === selected);
      tab.button.tabIndex = tab === selected ? 0 : -1;
      tab.panel.hidden = tab !== selected;
    }
  }

  select(tab) {
    this.close();
    this.mark(tab);
    tab.button.focus();
    globalThis.history.replaceState(null, "", tab === this.tabs[0] ? pageHash() : `${pageHash()}&tab=${tab.id}`);
    this.refresh();
  }

  keyPressed(event) {
    const at = this.tabs.indexOf(this.selected);
    const next = { ArrowRight: at + 1, ArrowLeft: at - 1, Home: 0, End: -1 }[event.key];
    if (next === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    this.select(this.tabs.at(next % this.tabs.length));
  }

  refresh() {
    return this.selected.refresh?.();
  }

  close() {
    this.selected.close?.();
  }
}
