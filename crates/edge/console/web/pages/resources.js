// The list of all resources, and the page of one.

import { list } from "../aws.js";
import { h } from "../dom.js";
import { KINDS } from "../kinds/kinds.js";
import { loaded } from "../loaded.js";
import { badge, hint, listing, panel, resourceLink, row, tabs } from "../parts.js";
import { part, regionNames } from "../state.js";
import { taskButton } from "../task.js";
import { t } from "../words.js";
import { backupsTab } from "./backups.js";
import { changeTab } from "./change.js";
import { connectTab } from "./connect.js";
import { TOOL_KINDS, copiesTab } from "./copies.js";
import { hotKeysTab } from "./hot-keys.js";
import { insightsTab } from "./insights.js";
import { itemsTab, partiqlTab } from "./items.js";
import { logsTab } from "./logs.js";
import { monitoringTab } from "./monitoring.js";
import { overviewTab } from "./overview.js";
import { parametersTab } from "./parameters.js";
import { queryTab } from "./query.js";

/** @typedef {import("../kinds/kinds.js").Subject} Subject */

/** @type {Record<string, {title: string, draw: import("../kinds/kinds.js").Tab, when?: (subject: Subject, kind: string) => unknown}>} */
const TABS = {
  overview: { title: t("Overview"), draw: overviewTab },
  items: { title: t("Items"), draw: itemsTab, when: (_, kind) => kind === "table" },
  partiql: { title: "PartiQL", draw: partiqlTab, when: (_, kind) => kind === "table" },
  connect: { title: t("Connect"), draw: connectTab },
  query: { title: t("Query"), draw: queryTab, when: ({ login }) => login },
  backups: { title: t("Backups"), draw: backupsTab, when: ({ backups }) => backups },
  copies: { title: t("Copies"), draw: copiesTab, when: (_, kind) => Object.hasOwn(TOOL_KINDS, kind) },
  change: { title: t("Change"), draw: changeTab },
  parameters: { title: t("Parameters"), draw: parametersTab, when: ({ parameterGroup }) => parameterGroup },
  monitoring: { title: t("Monitoring"), draw: monitoringTab },
  insights: { title: t("Performance"), draw: insightsTab, when: ({ instances }) => instances?.length },
  keys: { title: t("Performance"), draw: hotKeysTab, when: (_, kind) => kind === "table" },
  logs: { title: t("Logs"), draw: logsTab, when: (_, kind) => kind !== "table" },
};

/** @param {string} name The APIs call a resource available while it lacks a copy. */
function outage(name) {
  const { status, trouble } = part(`live/status/${name}`) ?? {};
  const down = list(status?.nodes)
    .filter(({ alive }) => !alive)
    .map(({ node }) => node)
    .join(", ");
  const told = trouble
    ? t("{name} has no quorum, so this page is incomplete and may be out of date.", { name })
    : down && t("These nodes do not answer: {down}", { down });
  return h("p", { class: "problem" }, told);
}

function resourceList() {
  const rows = regionNames().flatMap((region) => {
    const tables = (part(`live/tables/${region}`) ?? []).map((/** @type {any} */ { name, status }) => ({
      id: name,
      kind: "table",
      status,
    }));
    return [...(part(`live/status/${region}`)?.outlines ?? []), ...tables].map(
      ({ id, name, kind, engine, version, status, source }) => [
        resourceLink(region, kind, id, name),
        source ? t("RDS: read replica") : KINDS[kind].title,
        engine && `${engine} ${version}`,
        badge(status),
        region,
      ],
    );
  });
  return panel(
    t("Resources"),
    regionNames().map(outage),
    listing(
      [t("Name"), t("Kind"), t("Engine"), t("Status"), t("Region")],
      rows,
      t("There are none yet. Press Create."),
    ),
  );
}

/** @param {string[]} path */
export function resourcesView([region, kind, id, asked]) {
  if (!id || !Object.hasOwn(KINDS, kind)) return resourceList();
  const draw = (/** @type {Subject} */ subject) => {
    const own = Object.fromEntries(
      Object.entries(TABS).filter(
        ([name, { when }]) => KINDS[kind].onlyTabs?.includes(name) ?? (!when || when(subject, kind)),
      ),
    );
    const tab = Object.hasOwn(own, asked) ? asked : "overview";
    const head = row(
      h("h2", { class: "name" }, subject.id),
      badge(subject.status),
      h("div", { class: "grows" }, hint(`${KINDS[kind].title} · ${region}`)),
      taskButton(region, { ...subject.remove, done: () => (location.hash = "resources") }, subject.id),
    );
    return [
      outage(region),
      head,
      tabs(own, tab, "resources", region, kind, id),
      h("div", { "data-key": tab }, own[tab].draw(subject, region, kind)),
    ];
  };
  return loaded(`${region} ${kind} ${id}`, () => KINDS[kind].describe(region, id), draw);
}
