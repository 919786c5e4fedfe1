// The building blocks of pages.

import { button, h, table } from "./dom.js";
import { announce, attempt, redraw, regionNames } from "./state.js";
import { language, t } from "./words.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./dom.js").Leaf} Leaf */

const PAGE_ROWS = 50;
const order = new Intl.Collator(language, { numeric: true });

/** @type {(title: string, ...children: Child[]) => HTMLElement} */
export const panel = (title, ...children) =>
  h("section", { "class": "panel", "aria-label": title, "data-key": title }, h("h2", {}, title), ...children);

/** @type {(text: string) => HTMLElement} */
export const hint = (text) => h("p", { class: "quiet" }, text);

/** @type {(...children: Child[]) => HTMLElement} */
export const row = (...children) => h("div", { class: "row" }, ...children);

/** @type {(status: string) => HTMLElement} */
export function badge(status) {
  const tone = /^(available|active|ok|connected|(switchover_)?completed)$/i.test(status)
    ? "good"
    : /alarm|fail|full|inaccessible|incompatible|invalid|unavailable/i.test(status)
      ? "bad"
      : "busy";
  return h("span", { class: `badge ${tone}` }, status);
}

/** @type {(pairs: Leaf[][]) => HTMLElement} Pairs without a value are left out. */
export const facts = (pairs) =>
  h(
    "dl",
    {},
    pairs.filter(([, value]) => value || value === 0).map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );

/** @type {(flag: unknown) => string} */
export const yesOrNo = (flag) => (String(flag) === "true" ? t("yes") : t("no"));

/** @type {(moment: number | string) => string} In the browser's time zone, and in a form that sorts. */
export const dateTime = (moment) => (moment ? new Date(moment).toLocaleString("sv") : "");

/** @type {(...path: string[]) => string} */
export const href = (...path) => `#${path.map(encodeURIComponent).join("/")}`;

/** @type {(region: string, kind: string, id: string, name?: string) => HTMLElement} */
export const resourceLink = (region, kind, id, name) =>
  h("a", { href: href("resources", region, kind, id) }, name ?? id);

/** @param {string} arn Of a DB instance or an Aurora cluster. Only this gateway's regions have pages. */
export function arnLink(arn) {
  const [region, , kind, id] = arn.split(":").slice(3);
  return regionNames().includes(region) ? resourceLink(region, kind === "db" ? "instance" : "aurora", id) : id;
}

/** @type {(all: Record<string, {title: string}>, current: string, ...path: string[]) => HTMLElement} */
export const tabs = (all, current, ...path) =>
  h(
    "nav",
    { "class": "tabs", "aria-label": t("Tabs") },
    Object.entries(all).map(([name, { title }]) =>
      h("a", { "href": href(...path, name), "aria-current": name === current && "page" }, title),
    ),
  );

/** @type {(title: string, text: string) => HTMLElement} */
export function snippet(title, text) {
  const copy = () => attempt(() => navigator.clipboard.writeText(text).then(() => announce(t("Copied."))));
  const head = row(h("strong", { class: "grows" }, title), isSecureContext && button(t("Copy"), copy));
  return h("div", { "class": "snippet", "role": "group", "aria-label": title }, head, h("pre", {}, text));
}

/** @type {Map<string, {filter: string, column: number, sign: number, page: number}>} */
const views = new Map();

/**
 * A table that filters, sorts and turns pages. A column without a head holds buttons.
 * @param {string[]} heads
 * @param {Leaf[][]} rows
 * @param {string} empty
 */
export function listing(heads, rows, empty) {
  if (rows.length === 0) return hint(empty);
  const key = `${location.hash} ${heads}`;
  const view = views.get(key) ?? { filter: "", column: -1, sign: 1, page: 0 };
  const set = (/** @type {Partial<typeof view>} */ change) => (
    views.set(key, { ...view, page: 0, ...change }),
    redraw()
  );
  const text = (/** @type {Leaf} */ cell) =>
    String((cell instanceof Node ? cell.textContent : cell) || "").toLowerCase();
  const terms = view.filter.toLowerCase().split(" ");
  const found = rows.filter((cells) =>
    terms.every((term) => cells.some((cell, at) => heads[at] && text(cell).includes(term))),
  );
  found.sort((a, b) => view.sign * order.compare(text(a[view.column]), text(b[view.column])));
  const last = Math.max(0, Math.ceil(found.length / PAGE_ROWS) - 1);
  const page = Math.min(view.page, last);
  const sorters = heads.map((head, column) => {
    const sign = column === view.column ? view.sign : 0;
    return (
      head && button(head + [" ↓", "", " ↑"][sign + 1], () => set({ column, sign: -sign || 1 }), { class: "sorts" })
    );
  });
  const controls = row(
    h("input", {
      "type": "search",
      "value": view.filter,
      "aria-label": t("Filter"),
      "placeholder": t("Filter"),
      "oninput": (event) => set({ filter: event.target.value }),
    }),
    h("span", { class: "quiet grows" }, t("{found} of {count}", { found: found.length, count: rows.length })),
    last > 0 && [
      button(t("Previous page"), () => set({ page: page - 1 }), { disabled: page === 0 }),
      button(t("Next page"), () => set({ page: page + 1 }), { disabled: page === last }),
    ],
  );
  return h(
    "div",
    {},
    h("div", {}, (rows.length > 5 || view.filter) && controls),
    table(sorters, found.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS)),
  );
}
