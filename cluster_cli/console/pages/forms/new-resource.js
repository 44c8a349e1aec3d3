// The form for a new resource. Its fields come from the declaration of the chosen type.

import { commandOn, post, query } from "../core/api.js";
import { settingsOf } from "../core/values.js";
import { alarm, choice, field, fill, h } from "../widgets/index.js";
import { arranged, controlFor } from "./controls.js";
import { openEditor } from "./editor.js";
import { extraProperties } from "./extras.js";
import { selection } from "./selection.js";

async function typeForm({ name, description, extensible, required_dependencies: required }) {
  const controls = (await post({ fields: ["type", name] })).map((spec) => controlFor(spec));
  const extras = extensible ? extraProperties() : null;
  const needs = required.length > 0 && ` It must depend on: ${required.join(", ")}.`;
  return {
    element: h("div", h("p.muted", description, needs), arranged(controls), extras?.element),
    values: () => ({ parameter: settingsOf([...controls, extras].filter(Boolean)), secret: extras?.secrets() }),
  };
}

export function addResource(group) {
  const load = async () => {
    const [types, { resources }] = await Promise.all([post({ fields: ["types"] }), query("Group", "health", group)]);
    const [name, settings] = [h("input", { required: true, autocomplete: "off" }), h("div")];
    const isFree = (alias) => !types.some((each) => each.name.toLowerCase() === alias.toLowerCase());
    const type = choice(types.map((each) => each.aliases?.find(isFree) ?? each.name), types.find((each) => each.proposed)?.name);
    const providers = selection("Depends on", resources.map((each) => each.name), []);
    const forms = new Map(); // The form of each type that was chosen, so that switching back restores its input.

    type.onchange = async () => {
      const chosen = { ...types[type.selectedIndex], name: type.value };
      fill(settings, h("p.loading", { "aria-busy": true }, "Loading…"));
      try {
        if (!forms.has(chosen.name)) forms.set(chosen.name, await typeForm(chosen));
        if (chosen.name === type.value) settings.replaceChildren(forms.get(chosen.name).element);
      } catch (error) {
        if (chosen.name === type.value) fill(settings, alarm(error.message));
      }
    };
    await type.onchange();

    const step = (verb, values) => commandOn("resource", name.value.trim(), verb, values);
    return {
      content: [field("Resource name", name), field("Type", type), settings, resources.length > 0 && providers.element],
      commands: () => [
        step("create", { group, type: type.value, ...forms.get(type.value)?.values() }),
        ...providers.selected().map((provider) => step("add-dependency", { provider })),
      ],
    };
  };
  return openEditor(`Add a resource to ${group}`, load, { label: "Create", done: "The resource was created offline" });
}
