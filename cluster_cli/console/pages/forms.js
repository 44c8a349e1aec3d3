// The New service page and the resource property editor: forms generated from template and type declarations.

import { query, confirm, may, named, post } from "./api.js";
import { button, card, choice, dialog, field, fill, findings, form, groupLink, h, show } from "./widgets.js";

const MASK = "***";
const written = (value) => (Array.isArray(value) ? value.map((each) => (each.includes(",") ? `"${each}"` : each)).join(",") : `${value ?? ""}`);

export function edit(resource) {
  const content = h("div");
  const open = dialog(`Properties of ${resource.name}`, content);
  show(content, async () => {
    const [[type], lines] = await Promise.all([query("ResourceType", "types", resource.type), query("Resource", "private", resource.name)]);
    const known = new Map(type.private.map((each) => [each.name, { ...each, value: null }]));
    for (const line of lines) known.set(line.name, { ...known.get(line.name), ...line });
    const all = [...known.values()].map((each) => ({
      ...each,
      input: h("input", { value: written(each.value), placeholder: written(each.default), type: each.secret || each.value === MASK ? "password" : "text" }),
    }));
    const review = () => {
      const changed = all.filter((each) => each.input.value !== written(each.value));
      const words = () => ["res", named(resource.name), "/priv", ...changed.map((each) => `${each.name}=${each.input.value}`)];
      const shown = changed.filter((each) => each.value !== MASK).map(({ name, value }) => ({ name, value }));
      if (changed.length) confirm(`Change ${resource.name}`, words, { shown, then: () => open.close() });
      else open.close();
    };
    return form(review, all.map((each) => field(each.name, each.input, each.doc)),
      h("div.row", h("button.first", "Review"), button("Cancel", () => open.close())));
  });
}

export function newService() {
  const [content, values, name] = [h("section"), h("div"), h("input", { required: "" })];
  const made = () => {
    const checked = h("div");
    content.replaceWith(card(["Created (offline): ", groupLink(name.value)], checked));
    show(checked, async () => findings(await query("Insight", "validate", [name.value])));
  };
  show(content, async () => {
    if (!may("administrator")) return h("p", "Only an administrator can create a service.");
    const templates = (await post({ words: ["group", "/templates"] })).data;
    const kind = choice(templates.map((each) => each.name));
    const input = (key, value) =>
      h("input", { name: key, required: value.default === null && value.kind !== "secret" && "", placeholder: value.default ?? "" });
    kind.onchange = () => {
      const chosen = templates[kind.selectedIndex];
      fill(values, h("p", chosen.description), Object.entries(chosen.values).map(([key, value]) => field(key, input(key, value), value.help)));
    };
    kind.onchange();
    const assignments = () => [...values.querySelectorAll("input")].filter((each) => each.value).map((each) => `${each.name}=${each.value}`);
    const words = () => ["group", named(name.value), "/create", `/template:${kind.value}`, ...assignments()];
    return form(() => confirm(`Create ${name.value}`, words, { then: made }),
      field("Group name", name), field("Template", kind), values, h("button.first", "Review"));
  });
  return { content: [h("h1", "New service"), h("p.quiet", "The service is created offline and validated on every node."), content] };
}
