// The regions: three zones side by side, their nodes, and the resources across them.

import { call } from "./api.js";
import { card } from "./cards.js";
import { button, h } from "./dom.js";
import { drillPanel } from "./drill.js";
import { eventList } from "./events.js";
import { linksPanel } from "./links.js";
import { regionView } from "./model.js";
import { networkWarnings } from "./pages/network.js";
import { may } from "./permissions.js";
import { attempt, regionNames } from "./state.js";
import { t, term } from "./words.js";

/** @typedef {import("./model.js").Region} Region */
/** @typedef {import("./model.js").NodeView} NodeView */

const CARDS_MAX = 60;

let filter = "";

export function pictureView() {
  const regions = regionNames().map(regionView);
  const aside = h("aside", {}, drillPanel(), linksPanel(regions), eventList());
  return h("div", { class: "split" }, h("div", {}, regions.map(region)), aside);
}

/** @param {Region} view */
function region(view) {
  const { name, zones, nodes, resources, trouble } = view;
  const inZone = (/** @type {string} */ zone) => nodes.filter((node) => node.zone === zone);
  const isDark = (/** @type {string} */ zone) => inZone(zone).every((node) => node.state !== "running");
  const matching = resources.filter(({ outline }) => outline.id.includes(filter));
  const onchange = (/** @type {any} */ event) => attempt(async () => (filter = event.target.value));
  const search = h("input", {
    "type": "search",
    "value": filter,
    onchange,
    "aria-label": t("Filter by name"),
    "placeholder": t("Filter by name"),
  });
  return h(
    "section",
    { "data-key": name, "aria-label": name },
    h("header", { class: "row" }, h("h2", { class: "grows" }, name), (resources.length > 8 || filter) && search),
    trouble &&
      h(
        "p",
        { class: "problem" },
        t("This region has no quorum, so the topology shows its last known state: {trouble}", { trouble }),
      ),
    networkWarnings(name),
    h(
      "div",
      { class: "region" },
      h(
        "div",
        { class: "columns ground" },
        zones.map((zone) => h("div", { class: isDark(zone) ? "dark" : "" })),
      ),
      h(
        "div",
        { class: "columns zones" },
        zones.map((zone) => zoneHead(zone, inZone(zone), isDark(zone), view.isControlled)),
      ),
      matching.slice(0, CARDS_MAX).map((resource) => card(resource, view)),
      matching.length > CARDS_MAX &&
        h("p", { class: "card empty" }, t("and {count} more", { count: matching.length - CARDS_MAX })),
      resources.length === 0 &&
        h("p", { class: "card empty" }, t("This region has no resources yet. Create one, or run a drill.")),
    ),
  );
}

/**
 * @param {string} zone
 * @param {NodeView[]} nodes
 * @param {boolean} isDark
 * @param {boolean} isControlled
 */
function zoneHead(zone, nodes, isDark, isControlled) {
  const line = (/** @type {NodeView} */ node) =>
    h(
      "div",
      { "class": "row", "data-key": node.name },
      h("span", { class: `dot ${node.state}` }),
      h("span", { class: "grows" }, `${node.name} · ${term(node.state)}`, node.leads && ` · ${t("leads the catalog")}`),
      isControlled && nodes.length > 1 && faults("node", node.name, [node]),
    );
  const head = h(
    "div",
    { class: "row" },
    h("h3", { class: "grows" }, zone),
    isControlled && faults("zone", zone, nodes),
  );
  return h(
    "div",
    { "class": `zone${isDark ? " dark" : ""}`, "role": "group", "aria-label": t("Zone {name}", { name: zone }) },
    head,
    nodes.map(line),
  );
}

/**
 * Two buttons that change their meaning, so that a keyboard's focus stays where it is.
 * @param {"zone" | "node"} on
 * @param {string} name
 * @param {NodeView[]} nodes
 */
function faults(on, name, nodes) {
  if (!may("quorate:InjectFault")) return [];
  const any = (/** @type {string} */ state) => nodes.some((node) => node.state === state);
  const isDown = !any("running") && !any("paused");
  const verb = (/** @type {string} */ verb, /** @type {string} */ text, disabled = false) =>
    button(text, () => attempt(() => call("act", { on, [on]: name, verb })), {
      "aria-label": `${text} ${name}`,
      disabled,
    });
  return [
    isDown ? verb("start", t("Start")) : verb("kill", t("Kill")),
    any("paused") ? verb("resume", t("Resume")) : verb("pause", t("Pause"), isDown),
  ];
}
