// Answers that a page needs. Drawing the page asks for them, and asks again when they are old.

import { Refusal } from "./api.js";
import { h } from "./dom.js";
import { redraw, state } from "./state.js";
import { sentence, t } from "./words.js";

const FRESH_MS = 2_000;
const KEPT_MS = 60_000;

/** @type {Map<string, {value?: any, problem?: string, due: number, drawn: number, load: () => Promise<any>}>} */
const entries = new Map();

/**
 * @template T
 * @param {string} key Names the question, with all that it depends on.
 * @param {() => Promise<T>} load
 * @param {(value: T) => import("./dom.js").Child} draw
 */
export function loaded(key, load, draw, freshMs = FRESH_MS) {
  const now = Date.now();
  const entry = entries.get(key) ?? { due: 0, drawn: now, load };
  entries.set(key, Object.assign(entry, { drawn: now, load }));
  if (entry.due <= now) {
    entry.due = Infinity;
    entries.forEach(({ drawn }, other) => drawn < now - KEPT_MS && entries.delete(other));
    const failed = (/** @type {unknown} */ error) => {
      // Each denial leaves a record in the audit log.
      const isDenied = error instanceof Refusal && /denied/i.test(error.code);
      return { value: undefined, problem: sentence(error), due: Date.now() + (isDenied ? KEPT_MS : FRESH_MS) };
    };
    load()
      .then((value) => ({ value, problem: "", due: Date.now() + freshMs }), failed)
      .then((result) => Object.assign(entry, result))
      .then(redraw);
  }
  if (entry.problem) return h("p", { class: "problem", role: "alert" }, entry.problem);
  return entry.value === undefined
    ? h("p", { class: "quiet" }, t("Loading…"))
    : h("div", { "data-key": key }, draw(entry.value));
}

/** Asks again, as after a change. */
export function reload() {
  entries.forEach((entry) => (entry.due = 0));
  redraw();
}

/** Draws the page from answers that are newer than this call. */
export async function refresh() {
  const began = Date.now();
  state.draw();
  const shown = [...entries.values()].filter(({ drawn, value }) => drawn >= began && value !== undefined);
  await Promise.all(shown.map(async (entry) => (entry.value = await entry.load())));
  state.draw();
}
