// What the service log and the logs of resources share: their limits, their notes and their export.

import { plural } from "../../core/format.js";
import { saveExport } from "./shared.js";

export const LINES_SHOWN = 1_000;
export const LINES_SAVED = 50_000;

export const stamp = (ms) => new Date(ms).toISOString().slice(0, 23).replace("T", " ");
// Words in double quotes are one phrase, as in clussvc/model/service_log/search.py.
const TERM = /"([^"]+)"(?!\S)|\S+/g;
export const wordsOf = (input) => [...input.value.matchAll(TERM)].map(([word, phrase]) => phrase ?? word);
export const missingNotes = (missing) => Object.entries(missing).map(([node, why]) => `Lines from ${node} are missing: ${why}.`);

export function countText(count, isCut) {
  const lines = plural(count, "line");
  return isCut ? `The newest ${lines}. For older ones, narrow the search or save the lines.` : `${lines}.`;
}

// search() returns { lines, isCut, missing }. A file that lacks lines begins by saying so.
export function saveLines(name, search, lineText) {
  return saveExport(name, async () => {
    const { lines, isCut, missing } = await search();
    const cut = `Only the newest ${plural(lines.length, "line")} were saved. Choose an earlier period for the others.`;
    const notes = [...(isCut ? [cut] : []), ...missingNotes(missing)];
    return { text: [...notes.map((note) => `# ${note}\n`), ...lines.map(lineText)].join(""), notes };
  });
}
