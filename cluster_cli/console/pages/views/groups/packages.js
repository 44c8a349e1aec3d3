// What packages add to the page of a group or a resource, from the data of console/details.py.

import { command, may, post, run } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { Control, arranged } from "../../forms/controls.js";
import {
  alarm, badge, button, card, cardWith, codeBlock, confirm, dialog, dialogButtons, facts, form, h, nodeLink, patch, row,
  show, stat, submitButton, table,
} from "../../widgets/index.js";
import { inBackground } from "./details.js";

const REFRESH_GAP_MS = 1_000;

const valueOf = ({ text, detail, tone }) => [tone ? badge(text, tone) : text, detail && h("div.muted", detail)];

function cardParts({ title, figures, facts: pairs, headings, rows, hints }) {
  const cell = (value, at) => (headings[at] === "Node" && value.text ? nodeLink(value.text) : valueOf(value));
  const body = [
    pairs.length > 0 && facts(pairs.map(([label, value]) => [label, valueOf(value)])),
    headings.length > 0 && table(headings, rows.map((cells) => cells.map(cell))),
    ...hints.map(([sentence, line]) => [h("p", sentence), line && codeBlock(line)]),
  ].filter(Boolean);
  return [
    figures.length > 0 && h("div.stats", figures.map(([label, { text, ...more }]) => stat(label, text, more))),
    body.length > 0 && cardWith({ title, flush: body.length === 1 && headings.length > 0 }, body),
  ];
}

function typed({ spec, value }) {
  if (spec.control === "list") return value.split("\n").filter(Boolean);
  return ["flag", "choice"].includes(spec.control) ? value === "1" : value;
}

// Asks for the values of a command. A change then goes to the confirmation dialog, and a query shows its output.
function openCommand({ command: words, help, changes, values, fields }) {
  const controls = fields.map((spec) => new Control(spec));
  const output = h("div");
  const submit = () => {
    const given = controls.filter((each) => each.edited).map((each) => [each.spec.name, typed(each)]);
    const call = command(words, { ...values, ...Object.fromEntries(given) });
    if (!changes) return show(output, async () => codeBlock((await run(call)).text));
    open.close();
    confirm(capitalized(words), () => call, { intro: help });
  };
  const buttons = dialogButtons(button("Close", () => open.close()), submitButton(changes ? "Review" : "Run"));
  const open = dialog(capitalized(words), form(submit, h("p", help), arranged(controls), output, buttons));
  if (!controls.length) submit();
}

function commandsCard(commands) {
  const offered = commands.filter((each) => !each.changes || may("operator"));
  const buttons = offered.map((each) => button(each.command, () => openCommand(each)));
  return buttons.length > 0 && card("Commands", row(buttons));
}

// Returns an element, and the function that updates it for the object's resource types.
export function packageParts(kind, name) {
  const element = h("div");
  let types = [];
  const update = inBackground(async () => {
    const details = await post({ details: [kind, name, types] }).catch(() => null); // The page reports the cause.
    if (!details) return;
    patch(element, details.problems.map(alarm), details.cards.map(cardParts), commandsCard(details.commands));
  }, REFRESH_GAP_MS);
  const refresh = (present) => {
    types = present;
    update();
  };
  return { element, refresh };
}
