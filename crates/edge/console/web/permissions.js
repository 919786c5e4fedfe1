// Which actions the session's key may use, so that pages offer no others. The gateway still authorizes each call.

import { call } from "./api.js";
import { redraw } from "./state.js";

const FRESH_MS = 10_000;
/** @type {Record<string, string>} Calls whose permission has another name. */
const ALIASES = { "pi-sessions:EndSession": "rds:RebootDBInstance" };

/** @type {Map<string, boolean>} */
const known = new Map();
let due = 0;

async function ask() {
  const actions = [...known.keys()];
  // Without an answer all are offered: the page reports a lost gateway, and a call its own refusal.
  const allowed = await call("allowed", actions).catch(() => actions);
  actions.forEach((action) => known.set(action, allowed.includes(action)));
  due = known.size > actions.length ? 0 : Date.now() + FRESH_MS;
  redraw();
}

/** @type {(action: string) => boolean} False until the gateway has answered. */
export function may(action) {
  const name = ALIASES[action] ?? action;
  if (due !== Infinity && (!known.has(name) || due <= Date.now())) {
    due = Infinity;
    queueMicrotask(ask);
  }
  if (!known.has(name)) known.set(name, false);
  return Boolean(known.get(name));
}
