// Elements from plain values. Strings only ever become text nodes and attribute values, never markup.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Properties */

const SVG_TAGS = new Set(["svg", "circle", "line", "path", "text", "title"]);
const HANDLERS = ["onclick", "onchange", "oninput", "onsubmit"];

/**
 * @param {string} tag
 * @param {Properties} properties
 * @param {Child[]} children
 * @returns {HTMLElement}
 */
export function h(tag, properties = {}, ...children) {
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, String(value));
  }
  for (const child of children.flat(2)) {
    if (child !== false && child != null) element.append(typeof child === "number" ? String(child) : child);
  }
  return /** @type {HTMLElement} */ (element);
}

/**
 * Makes the children of `shown` like those of `wanted`. Elements stay where they can, so focus and typed text survive.
 * @param {Element} shown
 * @param {Element} wanted
 */
export function patch(shown, wanted) {
  const identity = (/** @type {Node} */ node) =>
    `${node.nodeName} ${node instanceof Element && node.getAttribute("data-key")}`;
  const spare = [...shown.childNodes];
  const pairs = [...wanted.childNodes].map((fresh) => {
    const at = spare.findIndex((node) => identity(node) === identity(fresh));
    return { fresh, kept: at < 0 ? fresh : spare.splice(at, 1)[0] };
  });
  spare.forEach((node) => node.remove());
  pairs.forEach(({ fresh, kept }, at) => {
    if (shown.childNodes[at] !== kept) shown.insertBefore(kept, shown.childNodes[at] ?? null);
    if (kept === fresh) return;
    if (kept instanceof Element && fresh instanceof Element) update(kept, fresh);
    else if (kept.nodeValue !== fresh.nodeValue) kept.nodeValue = fresh.nodeValue;
  });
}

/**
 * @param {Element} kept
 * @param {Element} fresh
 */
function update(kept, fresh) {
  for (const name of kept.getAttributeNames()) {
    // The user opens and closes a `details`.
    if (name !== "open" && !fresh.hasAttribute(name)) kept.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (kept.getAttribute(name) !== value) kept.setAttribute(name, value);
  }
  for (const name of HANDLERS) Reflect.set(kept, name, Reflect.get(fresh, name));
  patch(kept, fresh);
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 * @param {Properties} more
 */
export function button(text, onclick, more = {}) {
  return h("button", { type: "button", onclick, ...more }, text);
}

/**
 * @param {string} label
 * @param {Properties} properties
 */
export function input(label, properties) {
  return h("label", {}, h("span", {}, label), h("input", { autocomplete: "off", spellcheck: "false", ...properties }));
}

/**
 * @param {string} label
 * @param {string[]} choices
 * @param {Properties} properties `value` is the choice at the start.
 */
export function select(label, choices, { value, ...properties }) {
  const options = choices.map((choice) => h("option", { "selected": choice === value, "data-key": choice }, choice));
  return h("label", {}, h("span", {}, label), h("select", properties, options));
}

/**
 * A form that hands over its values by their names.
 * @param {(values: Record<string, string>) => unknown} submit
 * @param {Child[]} children
 */
export function form(submit, ...children) {
  const onsubmit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const entries = [...new FormData(/** @type {HTMLFormElement} */ (event.target))];
    submit(Object.fromEntries(entries.map(([name, value]) => [name, String(value)])));
  };
  return h("form", { onsubmit }, ...children);
}

/**
 * A row keeps its elements while others come and go. Otherwise the link or button that a user is about to press would become
 * that of another row.
 * @param {Child[]} cells The first one names the row, by its link if it has one: names repeat across regions.
 */
function tableRow(cells) {
  const all = cells.map((cell) => h("td", {}, cell));
  return h("tr", { "data-key": all[0]?.querySelector("a")?.hash ?? all[0]?.textContent }, all);
}

/**
 * @param {Child[]} heads
 * @param {Child[][]} rows
 */
export function table(heads, rows) {
  const head = h(
    "thead",
    {},
    h(
      "tr",
      {},
      heads.map((text) => (text ? h("th", { scope: "col" }, text) : h("td"))),
    ),
  );
  const body = h("tbody", {}, rows.map(tableRow));
  return h("div", { class: "scrolls", tabindex: 0 }, h("table", {}, head, body));
}
