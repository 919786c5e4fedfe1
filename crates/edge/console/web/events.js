// The events of RDS and ElastiCache.

import { h } from "./dom.js";
import { dateTime, listing, panel } from "./parts.js";
import { part, regionNames } from "./state.js";
import { t, timeOfDay } from "./words.js";

/** @returns {{region: string, at: number, source: string, message: string}[]} Newest first. */
export function events() {
  const all = regionNames().flatMap((region) =>
    (part(`live/events/${region}`) ?? []).map((/** @type {object} */ event) => ({ region, ...event })),
  );
  return all.sort((a, b) => b.at - a.at);
}

export function eventList() {
  const lines = events()
    .slice(0, 8)
    .map(({ at, source, message }) =>
      h("li", {}, h("span", { class: "quiet" }, `${timeOfDay(at)} ${source} `), message),
    );
  const list =
    lines.length > 0 ? h("ul", { lang: "en" }, lines) : h("p", { class: "quiet" }, t("Nothing has happened yet."));
  return h("section", { "class": "panel", "data-key": "events" }, h("h2", {}, t("Latest events")), list);
}

export function eventsView() {
  const rows = events().map(({ region, at, source, message }) => [dateTime(at), region, source, message]);
  return panel(
    t("Events"),
    listing([t("Time"), t("Region"), t("Resource"), t("Message")], rows, t("Nothing has happened yet.")),
  );
}
