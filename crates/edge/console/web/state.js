// What the gateway has said so far, and when the page is drawn again.

import { sentence } from "./words.js";

/** @typedef {{key: string, at: number, value: any}} Part */

export const state = {
  /** @type {Map<string, Part>} */
  parts: new Map(),
  /** The gateway's clock minus this browser's. */
  clockAheadMs: -Infinity,
  /** Why the last action failed. */
  problem: "",
  /** Draws the page. `main.js` sets it. */
  draw() {},
};

/**
 * @param {string} key
 * @returns {any}
 */
export function part(key) {
  return state.parts.get(key)?.value;
}

/** @returns {string[]} */
export function regionNames() {
  return part("live/regions")?.names ?? [];
}

/** The gateway's time. */
export function now() {
  return Date.now() + state.clockAheadMs;
}

/** A browser may leave a link active after a drag or a context menu. */
const PRESS_MS_MAX = 3_000;

let isDue = false;

export function redraw() {
  if (isDue) return;
  isDue = true;
  const latest = performance.now() + PRESS_MS_MAX;
  requestAnimationFrame(function draw(at) {
    // A click is lost if its target moves between press and release.
    isDue = at < latest && Boolean(document.querySelector("#page :is(a, button):active"));
    if (isDue) requestAnimationFrame(draw);
    else state.draw();
  });
}

/**
 * Has a screen reader say something that the picture only shows.
 * @param {string} text
 */
export function announce(text) {
  const spoken = document.getElementById("spoken");
  spoken?.append(Object.assign(document.createElement("p"), { textContent: text }));
  if (spoken && spoken.childElementCount > 10) spoken.firstElementChild?.remove();
}

/**
 * Does something, and shows at the top of the page why it failed.
 * @param {() => Promise<unknown>} work
 */
export async function attempt(work) {
  state.problem = "";
  try {
    await work();
  } catch (error) {
    state.problem = sentence(error);
  }
  redraw();
}
