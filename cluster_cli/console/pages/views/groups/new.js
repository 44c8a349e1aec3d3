// The New group page. Its choices and fields come from the templates.

import { commandOn, may, post } from "../../core/api.js";
import { arranged, controlFor } from "../../forms/controls.js";
import {
  card, confirm, field, form, h, hrefOf, notice, pageHeader, row, show, submitButton,
} from "../../widgets/index.js";

const EMPTY = { name: "", description: "No resources yet. You add them one by one.", fields: [] };

// The form is kept until its group is created, so that leaving the page or switching templates loses no input.
let draft = null;
let preferred = "";

function templateChoice(template, checked, chosen) {
  const onchange = () => {
    input.checked = true;
    chosen(template);
  };
  const input = h("input", { type: "radio", name: "template", value: template.name, checked, onchange });
  return h("label.template", input, h("span", h("strong", template.name || "Empty group"), template.description));
}

function newGroupForm(templates) {
  const [name, values] = [h("input", { required: true, autocomplete: "off" }), h("div")];
  const controlsOf = new Map();
  let template = null;

  function choose(chosen) {
    const typed = controlsOf.get(template)?.filter((each) => each.edited) ?? [];
    template = chosen;
    if (!controlsOf.has(chosen)) {
      controlsOf.set(chosen, chosen.fields.map((spec) => controlFor(spec, null, { label: spec.label })));
    }
    const address = (controls) => controls.find((each) => each.spec.name === "address");
    if (address(typed) && address(controlsOf.get(chosen))) address(controlsOf.get(chosen)).text = address(typed).text;
    values.replaceChildren(h("div", arranged(controlsOf.get(chosen))));
  }

  function review() {
    const group = name.value.trim();
    const given = controlsOf.get(template).filter((each) => each.edited);
    const settings = given.map((each) => ({ name: each.spec.name, value: each.value }));
    const call = commandOn("group", group, "create", { settings, template: template.name || null });
    const then = () => {
      draft = null;
      location.hash = hrefOf("group", group);
    };
    const done = `${group} was created, and is not started yet`;
    confirm(`Create ${group}`, () => call, { label: "Create", done, then });
  }

  choose(templates[0]);
  const choices = templates.map((each) => templateChoice(each, each === template, choose));
  return form(review, h(
    "div.new-group",
    card("1. Choose a template", h("div.templates", { role: "radiogroup", "aria-label": "Template" }, choices)),
    card("2. Fill in its values", field("Group name", name), values, row(submitButton("Review"))),
  ));
}

async function loadForm() {
  return newGroupForm([...(await post({ fields: ["template"] })), EMPTY]);
}

// Opens the page with this template chosen.
export function openTemplate(name) {
  preferred = name;
  location.hash = hrefOf("new");
}

async function draftForm() {
  draft ??= await loadForm();
  if (preferred) draft.querySelector(`[name=template][value="${preferred}"]`)?.dispatchEvent(new Event("change"));
  preferred = "";
  return draft;
}

export function newGroup() {
  const content = h("div");
  if (may("administrator")) show(content, draftForm);
  else content.append(notice("info", "Only an administrator can create a group."));
  const subtitle = "The group is created offline and validated on every node. You start it when it is ready.";
  return { content: [pageHeader("New group", { subtitle, parent: ["Groups", "#groups"] }), content] };
}
