// Editors for the common properties of any object, and for the private properties of a resource.

import { commandOn, post, query } from "../core/api.js";
import { capitalized } from "../core/format.js";
import { MASK, PRIVATE, settingsOf, shown, undeclared } from "../core/values.js";
import { arranged, controlFor } from "./controls.js";
import { openEditor } from "./editor.js";
import { extraProperties } from "./extras.js";

// Names are stored as they were typed, and their case does not matter.
const lineOf = (lines, name) =>
  lines.find((each) => each.name === name) ?? lines.find((each) => each.name.toLowerCase() === name.toLowerCase());
const valueIn = (lines, name) => lineOf(lines, name)?.value ?? null;

// Returns { ask, specs, lines }: the query for the values, the descriptions of the fields, and the stored values.
export async function loadCommon(kind, name) {
  const ask = [capitalized(kind), "properties", ...(kind === "cluster" ? [] : [name])];
  const [specs, lines] = await Promise.all([post({ fields: [kind] }), query(...ask)]);
  return { ask, specs, lines };
}

// Returns the descriptions of the private properties that the product reads of the cluster, a node or a network.
export const loadSettingSpecs = (kind) => post({ fields: ["settings", kind] });

export async function loadPrivate(name, type) {
  const ask = ["Resource", "private", name];
  const [declared, lines] = await Promise.all([post({ fields: ["type", type] }), query(...ask)]);
  const others = lines.filter((line) => !declared.some((each) => each.name === line.name));
  return { ask, specs: [...declared, ...others.map(undeclared)], lines };
}

// A secret is never shown in a field, so that its mask cannot be saved. `names` are those of a secret list's items.
function hidden(spec, line, names) {
  if (line?.value !== MASK) return spec;
  if (names) return { ...spec, control: "entries" };
  return { ...spec, control: line.kind === "M" ? "list" : "secret", unit: "", unset: "" };
}

// The controls for the properties of one object, with what was edited in them and what that is based on.
export async function propertyControls({ ask, specs, lines }, extras = null) {
  const [object, method, name = ""] = ask;
  const [kind, prefix] = [object.toLowerCase(), method === "private" ? PRIVATE : ""];
  const askIfPrivate = (what) => (prefix ? query("Configuration", what, kind, name) : {});
  const loadSecrets = () => [askIfPrivate("secret_names"), askIfPrivate("secret_fingerprints")];
  const namesOf = (spec) => secretNames[lineOf(lines, spec.name)?.name];
  let [secretNames, fingerprints] = await Promise.all(loadSecrets());
  const controls = specs.map((spec) => {
    const fitting = hidden(spec, lineOf(lines, spec.name), namesOf(spec));
    return controlFor(fitting, valueIn(lines, spec.name), { label: spec.caption, names: namesOf(spec) });
  });
  const parts = [...controls, extras].filter(Boolean);
  const changes = () => parts.flatMap((part) => part.changes());
  // All secrets look the same behind their mask, so the service compares their fingerprints.
  const fingerprintOf = (property) => {
    const known = Object.entries(fingerprints).map(([name, value]) => ({ name, value }));
    return valueIn(known, property) ?? "";
  };
  const basis = (property, before = valueIn(lines, property)) => ({
    ...shown(kind, name, prefix + property, before),
    fingerprint: before === null ? "" : fingerprintOf(property),
  });
  return {
    controls,
    basis,
    settings: () => settingsOf(parts),
    emptied: () => changes().filter(({ value }) => value === null).map((change) => change.name),
    unchanged: () => changes().map((change) => basis(change.relies ?? change.name, change.before)),
    async rebase() {
      [lines, secretNames, fingerprints] = await Promise.all([query(...ask), ...loadSecrets()]);
      for (const control of controls) control.rebase(valueIn(lines, control.spec.name), namesOf(control.spec));
    },
  };
}

// A field that was emptied is reset to its default.
export async function propertyForm(loaded, extras = null) {
  const [object, method, name] = loaded.ask;
  const step = (verb, values) =>
    commandOn(object.toLowerCase(), name, verb, { ...values, private: method === "private" });
  const { controls, settings, emptied, unchanged, rebase } = await propertyControls(loaded, extras);
  const commands = () => [
    settings().length > 0 && step("set", { settings: settings(), secret: extras?.secrets() }),
    emptied().length > 0 && step("unset", { property: emptied() }),
  ].filter(Boolean);
  return { content: [arranged(controls), extras?.element], commands, unchanged, rebase };
}

export function editProperties(kind, name = "") {
  const title = `${["group", "resource"].includes(kind) ? "Policies" : "Properties"} of ${name || "the cluster"}`;
  const load = async () => propertyForm(await loadCommon(kind, name));
  return openEditor(title, load, { done: `${title} saved` });
}

export function editResourceSettings(name, type) {
  const load = async () => {
    const loaded = await loadPrivate(name, type);
    const [{ extensible }] = await query("ResourceType", "types", type);
    return propertyForm(loaded, extensible ? extraProperties() : null);
  };
  return openEditor(`Settings of ${name}`, load, { done: `Settings of ${name} saved` });
}

// Edits the private properties of a node, network or fence device. loadSpecs() describes those that are known.
export function editPrivateProperties(kind, name, loadSpecs, options = {}) {
  const { title = "Private properties", extensible = false } = options;
  const ask = [capitalized(kind), "private", name];
  const load = async () => {
    const [known, lines] = await Promise.all([loadSpecs(), query(...ask)]);
    const others = lines.filter((line) => !known.some((each) => each.name === line.name));
    const specs = [...known.map((each) => ({ ...undeclared(each), ...each })), ...others.map(undeclared)];
    return propertyForm({ ask, specs, lines }, extensible ? extraProperties() : null);
  };
  return openEditor(`${title} of ${name}`, load, { done: `${title} of ${name} saved` });
}
