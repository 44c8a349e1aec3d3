// The expected outage of a group if its node crashes, with its parts.

import { duration } from "../../core/format.js";
import { card, facts, h, notice } from "../../widgets/index.js";

const PARTS = [
  ["Detection", "detection_ms"],
  ["Wait for the owner", "wait_ms"],
  ["Fencing", "fencing_ms"],
  ["Replica's backlog", "backlog_ms"],
  ["Start", "start_ms"],
];

function objective({ recovery_time_ms: declared, misses_recovery_time: misses, unknowns }) {
  if (!declared) return "Not set";
  return `${duration(declared)}, ${misses ? "missed" : unknowns.length ? "may be met" : "met"}`;
}

export function outageCard(outage) {
  if (!outage) return null;
  const title = ["Expected outage without ", h("bdi", outage.node)];
  if (outage.total_ms === null) return card(title, notice("warn", outage.text));
  const total = `${outage.unknowns.length ? "At least" : "About"} ${duration(outage.total_ms)}`;
  return card(
    title,
    facts([
      ["Total", h("strong", total)],
      ...PARTS.map(([label, key]) => [label, duration(outage[key])]),
      ["Recovery time objective", objective(outage)],
    ]),
    outage.unknowns.map((clause) => h("p.muted", `It may take longer: ${clause}.`)),
  );
}
