// Editors for the common properties of any object, and for the private properties of a resource.

import { commandOn, post, query } from "../core/api.js";
import { capitalized } from "../core/format.js";
import { Control, arranged } from "./controls.js";
import { openEditor } from "./editor.js";
import { extraProperties } from "./extras.js";
import { assignment, undeclared } from "./values.js";

const valueIn = (lines, name) => lines.find((each) => each.name === name)?.value ?? null;

// Returns { ask, specs, lines }: the query for the values, the descriptions of the fields, and the stored values.
export async function loadCommon(kind, name) {
  const ask = [capitalized(kind), "properties", ...(kind === "cluster" ? [] : [name])];
  const [specs, lines] = await Promise.all([post({ fields: [kind] }), query(...ask)]);
  return { ask, specs, lines };
}

export async function loadPrivate(name, type) {
  const ask = ["Resource", "private", name];
  const [declared, lines] = await Promise.all([post({ fields: ["type", type] }), query(...ask)]);
  const others = lines.filter((line) => !declared.some((each) => each.name === line.name));
  return { ask, specs: [...declared, ...others.map(undeclared)], lines };
}

// A field that was emptied is reset to its default.
export function propertyForm({ ask, specs, lines }, extras = null) {
  const [object, method, name] = ask;
  const step = (verb, values) =>
    commandOn(object.toLowerCase(), name, verb, { ...values, private: method === "private" });
  const controls = specs.map((spec) => new Control(spec, valueIn(lines, spec.name)));
  const edited = () => controls.filter((each) => each.edited);
  return {
    content: [arranged(controls), extras?.element],
    commands() {
      const reset = edited().filter((each) => each.value === "").map((each) => each.spec.name);
      const set = edited().filter((each) => each.value !== "").map((each) => assignment(each.spec, each.value));
      set.push(...(extras?.assignments() ?? []));
      return [
        set.length > 0 && step("set", { settings: set, secret: extras?.secrets() }),
        reset.length > 0 && step("unset", { property: reset }),
      ].filter(Boolean);
    },
    unchanged: () => edited().map(({ spec, stored }) => ({ ask, name: spec.name, value: stored })),
    async rebase() {
      const present = await query(...ask);
      for (const each of controls) each.rebase(valueIn(present, each.spec.name));
    },
  };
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
