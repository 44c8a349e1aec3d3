// The card of a replicated PostgreSQL database: durability, backups, and the state and lag of each server.

import { ago, bytes, capitalized, duration, plural } from "../../core/format.js";
import { badge, cardWith, h, nodeLink, stat, table } from "../../widgets/index.js";
import { byNode, none } from "./status.js";

const TONES = { running: "good", streaming: "good", cloning: "info", unknown: "idle", offline: "idle", failed: "bad" };

function lag(node, kind) {
  const [size, ms] = [node[`${kind}_lag_bytes`], node[`${kind}_lag_ms`]];
  if (node.role === "primary") return "";
  return size === null ? none("Unknown") : `${bytes(size)}${size && ms ? ` (${duration(ms)})` : ""}`;
}

function serverRow(node) {
  const progress = node.clone_percent === null ? "" : ` ${node.clone_percent} %`;
  return [
    nodeLink(node.node),
    [capitalized(node.role), h("div.muted", capitalized(node.notes.join(", ")))],
    badge(capitalized(node.state) + progress, TONES[node.state] ?? "warn"),
    String(node.timeline ?? ""),
    lag(node, "receive"),
    lag(node, "replay"),
    node.version ?? "",
  ];
}

function backupStat({ has_backups: has, backup_failed: failed, last_backup_s: last, last_full_backup_s: full, at_ms }) {
  if (!has) return stat("Last backup", "Not set up");
  const text = last ? ago(1000 * last, at_ms) : failed === false ? "None" : "Unknown";
  const detail = failed ? "The last attempt failed" : full && `Full backup ${ago(1000 * full, at_ms)}`;
  return stat("Last backup", text, { detail, tone: failed ? "bad" : "" });
}

export function databaseParts(database) {
  const { archive_backlog: files, archive_backlog_age_s: age } = database;
  const [, mode, options = ""] = database.durability.match(/^(.*?)(?: \((.*)\))?$/);
  const heads = ["Node", "Role", "State", "Timeline", "Receive lag", "Replay lag", "Version"];
  const detail = files > 0 && `Waiting for ${duration(1000 * age)}`;
  return [
    h(
      "div.stats",
      stat("Durability", capitalized(mode), { detail: capitalized(options) }),
      backupStat(database),
      files !== null && stat("Archive backlog", plural(files, "file"), { detail }),
    ),
    cardWith({ title: "PostgreSQL servers", flush: true }, table(heads, byNode(database.nodes).map(serverRow))),
  ];
}
