// All shared widgets, for views to import from one place.

export * from "../core/dom.js";
export * from "./badges.js";
export * from "./buttons.js";
export * from "./confirm.js";
export * from "./dialogs.js";
export * from "./fields.js";
export * from "./icons.js";
export * from "./layout.js";
export * from "./tables.js";
export * from "./tabs.js";
export * from "./text.js";
export * from "./toasts.js";
