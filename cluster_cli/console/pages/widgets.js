// DOM helpers and widgets. Anything that is not an element is inserted as text, so user input is never markup.

const TONES = { Online: "good", Up: "good", Failed: "bad", Down: "bad", Offline: "idle" };

export function h(what, ...parts) {
  const [tag, ...classes] = what.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  for (const part of parts.flat(9)) {
    if (part?.constructor !== Object) element.append(part || "");
    else for (const [name, value] of Object.entries(part)) {
      if (name.startsWith("on")) element[name] = value;
      else if (value !== false) element.setAttribute(name, value);
    }
  }
  return element;
}

// Replaces the content if it differs, and keeps the keyboard focus.
export function fill(element, ...parts) {
  const made = h("div", ...parts);
  if (made.innerHTML === element.innerHTML) return;
  const focused = element.contains(document.activeElement) && document.activeElement.outerHTML;
  element.replaceChildren(...made.childNodes);
  if (focused) [...element.querySelectorAll("a, button")].find((each) => each.outerHTML === focused)?.focus();
}

export const pill = (word, tone = TONES[word] ?? "busy") => h(`span.pill.${tone}`, word);
export const card = (title, ...parts) => h("section", h("h2", title), ...parts);
export const alarm = (text) => h("p", { role: "alert" }, text);
export const groupLink = (name) => h("a", { href: `#group=${encodeURIComponent(name)}` }, h("bdi", name));
export const moment = (ms) => h("time.quiet", new Date(ms).toLocaleString([], { dateStyle: "short", timeStyle: "medium" }));
export const field = (label, input, help = "") => h("label", label, help && h("span.quiet", help), input);
export const choice = (words) => h("select", words.map((each) => h("option", { value: each }, each)));
export const button = (label, onclick, subject = "") =>
  h("button", { type: "button", onclick, "aria-label": subject ? `${label} ${subject}` : false }, label);

export function form(submitted, ...parts) {
  return h("form", { onsubmit: (event) => { event.preventDefault(); submitted(); } }, ...parts);
}

export function table(heads, rows) {
  const head = (each) => h("th", { scope: "col" }, each || h("span.unseen", "Actions"));
  const row = ([first, ...cells]) => h("tr", h("th", { scope: "row" }, first), cells.map((each) => h("td", each)));
  return h("table", h("thead", h("tr", heads.map(head))), h("tbody", rows.map(row)));
}

export function sentences({ parts }) {
  const part = ([title, lines]) => title
    ? h("details", h("summary", title.replace(/:$/, "")), h("pre", lines.join("\n")))
    : lines.map((line) => h("p", line));
  return parts.filter(([, lines]) => lines.length).map(part);
}

export function findings(found) {
  const row = (each) => [pill(each.level, each.level), [each.text, h("div.quiet", each.remedy)]];
  return found.length ? table(["Level", "Finding"], found.map(row)) : h("p", "Nothing found.");
}

// Shows the result of a request, or its error.
export async function show(element, request) {
  if (!element.firstChild) fill(element, h("p.quiet", "Loading…"));
  try { fill(element, await request()); } catch (error) { fill(element, alarm(error.message)); }
}

export function dialog(title, ...parts) {
  const made = h("dialog", { "aria-label": title, onclose: () => made.remove() }, h("h2", title), ...parts);
  document.body.append(made);
  made.showModal();
  return made;
}

export function showDialog(title, request) {
  const content = h("div", { "aria-live": "polite" });
  const open = dialog(title, content, h("div.row", button("Close", () => open.close())));
  show(content, request);
}

export async function download(name, request) {
  try {
    const href = URL.createObjectURL(new Blob([await request()]));
    h("a", { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (error) { showDialog(name, () => alarm(error.message)); }
}
