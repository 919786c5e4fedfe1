// The installation: its nodes, addresses, security groups, engines, keys and audit log.

import { cloudTrail, list, send } from "../aws.js";
import { button, form, h, input, table } from "../dom.js";
import { loaded } from "../loaded.js";
import { regionView } from "../model.js";
import { cacheVersions, databaseVersions } from "../offers.js";
import { dateTime, hint, listing, panel, tabs, yesOrNo } from "../parts.js";
import { part, redraw, regionNames } from "../state.js";
import { t, term } from "../words.js";
import { keysView } from "./keys.js";
import { addressesPanel, groupsPanel } from "./network.js";

/** @param {string} region */
function nodes(region) {
  const { status, trouble } = part(`live/status/${region}`) ?? {};
  const rows = regionView(region).nodes.map(({ name, zone, state, leads }) => {
    const known = list(status?.nodes).find(({ node }) => node === name);
    const told = h(
      "span",
      {},
      h("span", { class: `dot ${state}` }),
      ` ${term(state)}`,
      leads && ` · ${t("leads the catalog")}`,
    );
    return [
      name,
      zone,
      told,
      known?.address,
      known && yesOrNo(known.voter),
      known?.version,
      Object.values(known?.warnings ?? {}).join(" "),
    ];
  });
  return panel(
    region,
    h("p", { class: "problem" }, trouble),
    listing(
      [t("Node"), t("Zone"), t("Status"), t("Address"), t("Votes"), t("Version"), t("Warnings")],
      rows,
      t("There are none."),
    ),
  );
}

/** @param {string} region */
function engines(region) {
  const draw = (/** @type {any[][]} */ versions) => {
    const rows = versions
      .flat()
      .map((one) => [
        one.Engine,
        one.EngineVersion,
        one.DBEngineVersionDescription ?? one.CacheEngineVersionDescription,
      ]);
    return listing([t("Engine"), t("Version"), t("Description")], rows, t("There are none."));
  };
  return panel(
    region,
    hint(t("To add a version, run “quorate engine add” on each host.")),
    loaded(`engines ${region}`, () => Promise.all([databaseVersions(region), cacheVersions(region)]), draw),
  );
}

/** @type {Map<string, {LookupAttributes?: object[], NextToken?: string}>} */
const lookups = new Map();

/** @param {string} region */
function audit(region) {
  const lookup = lookups.get(region) ?? {};
  const ask = (/** @type {typeof lookup} */ next) => (lookups.set(region, next), redraw());
  const search = (/** @type {Record<string, string>} */ values) =>
    ask({
      LookupAttributes: Object.entries(values).flatMap(([AttributeKey, AttributeValue]) =>
        AttributeValue ? { AttributeKey, AttributeValue } : [],
      ),
    });
  const draw = (/** @type {any} */ { Events, NextToken }) => {
    const rows = list(Events).map(({ EventTime, Username, EventName, Resources, CloudTrailEvent }) => {
      const { errorCode, errorMessage, sourceIPAddress } = JSON.parse(CloudTrailEvent);
      const result = errorCode ? h("span", { class: "bad" }, errorMessage ?? errorCode) : t("done");
      return [
        dateTime(EventTime * 1000),
        Username,
        sourceIPAddress,
        EventName,
        Resources[0]?.ResourceName.split(":").slice(5).join(":"),
        result,
      ];
    });
    return [
      rows.length > 0
        ? table([t("Time"), t("User"), t("Address"), t("Action"), t("Resource"), t("Result")], rows)
        : hint(t("There are none.")),
      NextToken && button(t("Next page"), () => ask({ ...lookup, NextToken })),
    ];
  };
  return panel(
    region,
    form(
      search,
      input(t("User"), { name: "Username" }),
      input(t("Action"), { name: "EventName" }),
      input(t("Resource"), { name: "ResourceName" }),
      h("button", {}, t("Search")),
    ),
    lookup.LookupAttributes && hint(lookup.LookupAttributes.map((one) => Object.values(one).join(" = ")).join(", ")),
    loaded(
      `audit ${region} ${JSON.stringify(lookup)}`,
      () => send(region, cloudTrail("LookupEvents", lookup)),
      draw,
      10_000,
    ),
  );
}

/** @type {Record<string, {title: string, draw: (name?: string) => import("../dom.js").Child}>} */
const TABS = {
  nodes: { title: t("Nodes and zones"), draw: () => regionNames().map(nodes) },
  addresses: { title: t("Addresses"), draw: () => regionNames().map(addressesPanel) },
  groups: { title: t("Security groups"), draw: () => regionNames().map(groupsPanel) },
  engines: { title: t("Engines"), draw: () => regionNames().map(engines) },
  keys: { title: t("Users and keys"), draw: keysView },
  audit: { title: t("Audit log"), draw: () => regionNames().map(audit) },
};

/** @param {string[]} path */
export function adminView([asked, name]) {
  const tab = Object.hasOwn(TABS, asked) ? asked : "nodes";
  return [tabs(TABS, tab, "admin"), h("div", { "data-key": tab }, TABS[tab].draw(name))];
}
