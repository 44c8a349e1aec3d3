// Line icons on a grid of 24 by 24. They are decoration: the text or label beside an icon carries the meaning.

import { svg } from "../core/dom.js";

const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
const RING = circle(12, 12, 9);

const PATHS = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  groups: "M12 3l9 5-9 5-9-5zM3 12.5l9 5 9-5M3 16.5l9 5 9-5",
  node: "M4 4h16v7H4zM4 13h16v7H4zM7.5 7.5h.01M7.5 16.5h.01",
  network: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  quorum: "M12 3l8 3v6c0 4.5-3.2 7.7-8 9-4.8-1.3-8-4.5-8-9V6zM9 12l2 2 4-4",
  balance: "M3 12h18M8 12l5-7h8M8 12l5 7h8M18 2.5L21 5l-3 2.5M18 9.5l3 2.5-3 2.5M18 16.5l3 2.5-3 2.5",
  history: `${RING}M12 7v5l3 2`,
  logs: "M6 3h9l4 4v14H6zM9 9h3M9 13h7M9 17h7",
  validation: "M4 6l2 2 3-4M4 16l2 2 3-4M13 7h7M13 17h7",
  backup: "M3 4h18v5H3zM5 9v11h14V9M10 13h4",
  access: `${circle(8, 16, 4)}M11 13l9-9M17 7l3 3`,
  plus: "M12 5v14M5 12h14",
  play: "M7 5l12 7-12 7z",
  stop: "M6 6h12v12H6z",
  pause: "M8 5v14M16 5v14",
  restart: "M20 12a8 8 0 1 1-2.6-5.9L20 8.5M20 4v4.5h-4.5",
  move: "M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4",
  edit: "M4 20l1-4L16 5l3 3L8 19zM14 7l3 3",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5",
  more: `${circle(5, 12, 1)}${circle(12, 12, 1)}${circle(19, 12, 1)}`,
  check: `${RING}M8 12.5l3 3 5-6`,
  warning: "M12 4l9.5 16h-19zM12 10v4M12 17h.01",
  error: `${RING}M9 9l6 6M15 9l-6 6`,
  info: `${RING}M12 11v5M12 8h.01`,
  search: `${circle(11, 11, 6)}M20 20l-4.5-4.5`,
  download: "M12 4v11M7 11l5 5 5-5M5 20h14",
  upload: "M12 15V4M7 9l5-5 5 5M5 20h14",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  wrench: "M15 3.5a5.5 5.5 0 0 0-5 7.5l-6 6 3 3 6-6a5.5 5.5 0 0 0 7.5-5l-3.5 2-4-4z",
  close: "M6 6l12 12M18 6L6 18",
  up: "M6 15l6-6 6 6",
  down: "M6 9l6 6 6-6",
  menu: "M4 6h16M4 12h16M4 18h16",
  "sign-out": "M10 4H5v16h5M15 8l4 4-4 4M19 12H9",
};

export const TONE_ICONS = { good: "check", warn: "warning", bad: "error", info: "info", idle: "info" };

export const icon = (name) =>
  svg("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": true }, svg("path", { d: PATHS[name] }));
