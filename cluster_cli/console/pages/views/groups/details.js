// Pieces that the pages of a group and of a resource share.

import { mayRun } from "../../core/roles.js";
import { displayed, textOf } from "../../core/values.js";
import { alarm, button, cardWith, facts, h, none, pageHeader, patch, propertyName } from "../../widgets/index.js";

// A card with a button that opens an editor. Its accessible name is "Edit" and the title.
export function editableCard(title, edit, ...parts) {
  const actions = mayRun("resource set") && button("Edit", edit, { icon: "edit", subject: title.toLowerCase() });
  return cardWith({ title, actions }, ...parts);
}

// Lists the properties from loadCommon() or loadPrivate() that are in `always` or differ from their defaults.
export function propertyFacts({ specs, lines }, always = []) {
  const valueOf = (spec) => lines.find((each) => each.name === spec.name)?.value ?? spec.default;
  const differs = (spec) => textOf(valueOf(spec)) !== textOf(spec.default);
  const settings = specs.filter((spec) => !spec.name.startsWith("State.")); // Those are records that a type keeps.
  const shown = settings.filter((spec) => spec.required || always.includes(spec.name) || differs(spec));
  const pair = (spec) => [
    h("span", { title: spec.help }, propertyName(spec)),
    h("span.lines", displayed(spec, valueOf(spec))),
  ];
  return shown.length ? facts(shown.map(pair)) : none("All settings have their defaults.");
}

// Runs load() in the background, never twice at once, so that slow requests do not delay a page's live state.
export function inBackground(load, gapMs) {
  let [running, again] = [false, false];
  return async () => {
    again = true;
    if (running) return;
    running = true;
    while (again) {
      again = false;
      await load();
      await new Promise((resolve) => setTimeout(resolve, gapMs));
    }
    running = false;
  };
}

// Shows why an object cannot be shown, for example because it was deleted or renamed.
export function showMissing(element, name, error) {
  patch(element, pageHeader(name, { parent: ["Groups", "#groups"] }), alarm(error.message));
}
