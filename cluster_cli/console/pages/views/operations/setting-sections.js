// The cluster's private properties, by subject. They are declared in clussvc/model/properties/settings.py.

import { query } from "../../core/api.js";
import { MASK, textOf, undeclared } from "../../core/values.js";
import { openEditor } from "../../forms/editor.js";
import { extraProperties } from "../../forms/extras.js";
import { loadSettingSpecs, propertyForm } from "../../forms/properties.js";

const ASK = ["Cluster", "private"];
export const OTHER = "Other properties";

// Returns { known, lines }: the fields of the declared settings, and the stored values.
async function loadStored() {
  const [known, lines] = await Promise.all([loadSettingSpecs("cluster"), query(...ASK)]);
  return { known, lines };
}

// Names are stored as they were typed, so the known ones are given their usual spelling.
function withUsualNames({ known, lines }) {
  const spelled = (name) => known.find((spec) => spec.name.toLowerCase() === name.toLowerCase())?.name ?? name;
  return { known, lines: lines.map((line) => ({ ...line, name: spelled(line.name) })) };
}

export const loadSettings = async () => withUsualNames(await loadStored());

export const sectionTitles = ({ known }) => [...new Set(known.map((spec) => spec.section)), OTHER];

// A value that the service masks is edited as a secret, so that the mask is never saved. Values with commas may have
// been stored as lists, which a single line would run together.
function fitted(spec, lines) {
  const value = lines.find((each) => each.name === spec.name)?.value;
  if (Array.isArray(value)) return { ...spec, control: "list" };
  return textOf(value).includes(MASK) ? { ...spec, control: "secret" } : spec;
}

// Returns the fields of a section.
export function specsOf(title, { known, lines }) {
  const others = lines.filter((line) => !known.some((spec) => spec.name === line.name));
  const specs = title === OTHER ? others.map(undeclared) : known.filter((spec) => spec.section === title);
  return specs.map((spec) => fitted(spec, lines));
}

export const introOf = (title) =>
  title === "Console and metrics" && "Changing a console setting restarts the console and signs everyone out.";

export function editSettings(title) {
  const load = async () => {
    const stored = await loadStored();
    const specs = specsOf(title, withUsualNames(stored));
    return propertyForm({ ask: ASK, specs, lines: stored.lines }, title === OTHER ? extraProperties() : null);
  };
  return openEditor(title, load, { intro: introOf(title), done: "The settings were saved" });
}
