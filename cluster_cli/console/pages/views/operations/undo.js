// Undoing a change. One change can have several events, such as a restore, and is undone as a whole.

import { command, query } from "../../core/api.js";
import { confirm, h, toast } from "../../widgets/index.js";

export async function undoChange(cursor) {
  const found = await query("Configuration", "compare_undo", Number(cursor)).catch((error) => error);
  if (found instanceof Error) return toast(`Change ${cursor} cannot be undone`, { tone: "bad", notes: [found.message] });
  const { undone, undone_count: count, impact: { deletes } } = found;
  const events = [
    h("ul", undone.map((message) => h("li", message))),
    count > undone.length && h("p", `And ${count - undone.length} more.`),
  ];
  const together = `These ${count} events were one change, and are undone together. Later changes are kept.`;
  const deleted = deletes.find((each) => each.kind === "group") ?? deletes[0];
  confirm(count > 1 ? `Undo a change of ${count} events` : "Undo one change", () => command("config undo", { event: cursor }), {
    intro: count > 1 ? together : `${undone[0]} Later changes are kept.`,
    inputs: count > 1 && events,
    typed: deleted?.name,
    danger: Boolean(deleted),
    label: "Undo",
    done: "The change was undone",
  });
}
