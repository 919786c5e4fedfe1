// The session, and all calls to the gateway.

import { t } from "./words.js";

/** The storage of one origin: pages on other ports of this host cannot read it, unlike a cookie. */
const SESSION = "session";

/** The gateway's refusal, or an AWS service's. */
export class Refusal extends Error {
  /**
   * @param {string} code
   * @param {string} message
   */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/**
 * @param {string} name
 * @param {unknown} question
 * @param {AbortSignal} [signal]
 */
async function post(name, question, signal) {
  const headers = { "x-quorate-session": localStorage.getItem(SESSION) ?? "" };
  const request = fetch(`/console/api/${name}`, { method: "POST", headers, body: JSON.stringify(question), signal });
  const answer = await request.catch(() => {
    throw new Refusal("unreachable", t("The gateway does not answer. Check that Quorate runs."));
  });
  if (answer.ok) return answer;
  // The front door refuses too large a body by itself, and not in JSON.
  const { code, message } = await answer
    .json()
    .catch(() => ({ code: "http", message: `${answer.status} ${answer.statusText}` }));
  /** @type {Record<string, string>} */
  const known = {
    "ticket-expired": t("This link has expired or was used already. Run quorate console for a new one."),
    "no-session": t("This browser has no session, or its session has ended."),
  };
  throw new Refusal(code, known[code] ?? message);
}

/**
 * @param {"act" | "allowed" | "aws" | "backups" | "close" | "copies" | "logs" | "metric" | "open" | "security-group"} name
 * @param {unknown} question
 * @returns {Promise<any>}
 */
export async function call(name, question) {
  return (await post(name, question)).json();
}

/** @param {string} ticket */
export async function openSession(ticket) {
  localStorage.setItem(SESSION, await call("open", ticket));
}

/**
 * Hands over each part of the board as it changes, until the stream ends or falls silent.
 * EventSource cannot send the session's header, so this reads the events itself.
 * @param {(part: import("./state.js").Part) => void} take
 * @param {() => void} began
 */
export async function watch(take, began) {
  const silenceMsMax = 10_000;
  const ending = new AbortController();
  const { body } = await post("watch", null, ending.signal);
  if (!body) return;
  began();
  const pieces = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const timer = setTimeout(() => ending.abort(), silenceMsMax);
    const { done, value } = await pieces.read().finally(() => clearTimeout(timer));
    if (done) return;
    const events = (rest + value).split("\n\n");
    rest = events.pop() ?? "";
    events.filter((event) => event.startsWith("data: ")).forEach((event) => take(JSON.parse(event.slice(6))));
  }
}
