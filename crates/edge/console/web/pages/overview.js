// A resource at a glance: its settings, its copies and its events.

import { h } from "../dom.js";
import { events } from "../events.js";
import { dateTime, facts, hint, listing, panel, snippet } from "../parts.js";
import { part } from "../state.js";
import { bytes, number, t, term } from "../words.js";
import { pendingPanel } from "./change.js";
import { tablePanels } from "./table-settings.js";

/** @type {import("../kinds/kinds.js").Tab} */
export function overviewTab(subject, region, kind) {
  const { id, service, described, instances = [] } = subject;
  /** @type {{outlines?: any[], status?: {resources: any[], nodes: any[]}}} */
  const { outlines = [], status } = part(`live/status/${region}`) ?? {};
  const idle = outlines.find((one) => one.id === id && one.kind === kind)?.without_effect ?? [];
  const settings = panel(
    t("Settings"),
    facts([...subject.facts, ["ARN", subject.arn]]),
    idle.length > 0 && hint(t("Stored, but without effect: {names}", { names: idle.join(", ") })),
    h(
      "details",
      {},
      h("summary", {}, t("The API's full description")),
      snippet("JSON", JSON.stringify(described, null, 2)),
    ),
  );
  if (kind === "table") return [settings, h("div", {}, tablePanels(subject, region, kind))];
  if (subject.panels) return [...subject.panels(), settings];
  const names = [id, ...instances, ...outlines.filter(({ source }) => source === id).map((one) => one.id)];
  const own = (status?.resources ?? []).filter(
    (one) =>
      (one.id === id || names.includes(one.resource)) && (one.kind === "cache-node") === (service === "elasticache"),
  );
  const copies = own.map((one) => {
    const isAlive = !one.node || status?.nodes.some(({ node, alive }) => node === one.node && alive);
    const lag = [
      one.lag_ms != null && (one.lag_ms < 1_000 ? `${one.lag_ms} ms` : `${number(one.lag_ms / 1_000, 1)} s`),
      one.lag_bytes != null && bytes(one.lag_bytes),
    ];
    const state = isAlive ? term(one.engine ?? "starting") : h("span", { class: "bad" }, t("its node is down"));
    return [one.id, term(one.role), one.zone, state, lag.filter(Boolean).join(" · "), one.detail];
  });
  const lags = service === "rds" && own.some(({ lag_ms, detail }) => lag_ms > 1_000 && !detail);
  const told = events().filter((event) => event.region === region && names.includes(event.source));
  return [
    pendingPanel(subject),
    status &&
      panel(
        t("Copies"),
        listing([t("Name"), t("Role"), t("Zone"), t("Status"), t("Lag"), t("Message")], copies, t("There are none.")),
        lags &&
          h(
            "p",
            { class: "busy" },
            t("A copy lags. Under Monitoring, look for a burst of writes on its source, or high CPU use on the copy."),
          ),
      ),
    h(
      "div",
      { class: "plots" },
      settings,
      panel(
        t("Latest events"),
        listing(
          [t("Time"), t("Message")],
          told.map(({ at, source, message }) => [dateTime(at), source === id ? message : `${source}: ${message}`]),
          t("Nothing has happened yet."),
        ),
      ),
    ),
  ];
}
