// All pages. An entry with a title appears in the navigation; `parent` names the entry that a detail page belongs to.
//
// A view is a function (state, argument) that returns { content, draw, refresh, close }. See shell/router.js.

import { networks } from "./views/cluster/networks.js";
import { node } from "./views/cluster/node.js";
import { nodes } from "./views/cluster/nodes.js";
import { operations } from "./views/cluster/operations.js";
import { patching } from "./views/cluster/patching.js";
import { quorum } from "./views/cluster/quorum.js";
import { group } from "./views/groups/group.js";
import { groups } from "./views/groups/list.js";
import { newGroup } from "./views/groups/new.js";
import { resource } from "./views/groups/resource.js";
import { access } from "./views/operations/access.js";
import { backups } from "./views/operations/backups.js";
import { history } from "./views/operations/history.js";
import { logs } from "./views/operations/logs.js";
import { settings } from "./views/operations/settings.js";
import { validation } from "./views/operations/validation.js";
import { loadBalancing } from "./views/load-balancing.js";
import { overview } from "./views/overview.js";

export const PAGES = [
  { id: "overview", title: "Overview", icon: "overview", section: "", view: overview },
  { id: "groups", title: "Groups", icon: "groups", section: "", view: groups },
  { id: "group", parent: "groups", view: group },
  { id: "resource", parent: "groups", view: resource },
  { id: "new", parent: "groups", view: newGroup },
  { id: "load-balancing", title: "Load balancing", icon: "balance", section: "", view: loadBalancing },
  { id: "operations", title: "Operations", icon: "restart", section: "", view: operations },

  { id: "nodes", title: "Nodes", icon: "node", section: "Cluster", view: nodes },
  { id: "node", parent: "nodes", view: node },
  { id: "networks", title: "Networks", icon: "network", section: "Cluster", view: networks },
  { id: "quorum", title: "Quorum and fencing", icon: "quorum", section: "Cluster", view: quorum },
  { id: "patching", title: "Patching", icon: "restart", section: "Cluster", view: patching },

  { id: "history", title: "History", icon: "history", section: "Diagnostics", view: history },
  { id: "logs", title: "Logs", icon: "logs", section: "Diagnostics", view: logs },
  { id: "validation", title: "Validation", icon: "validation", section: "Diagnostics", view: validation },

  { id: "backups", title: "Backups", icon: "backup", section: "Administration", view: backups },
  { id: "access", title: "Access", icon: "access", section: "Administration", view: access },
  { id: "settings", title: "Settings", icon: "wrench", section: "Administration", view: settings },
];
