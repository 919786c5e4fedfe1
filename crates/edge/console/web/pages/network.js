// Floating addresses and security groups, as in `quorate status` and `quorate security-group`.

import { call } from "../api.js";
import { list } from "../aws.js";
import { openDialog } from "../dialog.js";
import { button, form, h, input } from "../dom.js";
import { hint, listing, panel, row } from "../parts.js";
import { may } from "../permissions.js";
import { attempt, part } from "../state.js";
import { t } from "../words.js";

/** @typedef {{id: string, sources: string[] | null, resources: string[]}} Group */

/** @type {(region: string) => any} */
const network = (region) => part(`live/status/${region}`)?.status?.network ?? {};

/** @param {string} region The ways in which its endpoints are unprotected, each with its remedy. */
export function networkWarnings(region) {
  return list(network(region).warnings).map(({ found, remedy }) => h("p", { class: "busy" }, `${found} ${remedy}`));
}

/** @param {string} region */
export function addressesPanel(region) {
  const { addresses, spare, api } = network(region);
  const rows = list(addresses).map(({ address, holder, users }) => [
    address,
    holder ?? h("span", { class: "bad" }, t("no host")),
    Object.entries(users)
      .map(([name, ports]) => [name, ...ports].join(" :"))
      .join(", "),
  ]);
  return panel(
    region,
    ...networkWarnings(region),
    listing([t("Floating address"), t("Node"), t("Resources")], rows, t("There are none.")),
    api && hint(t("Spare addresses: {count}", { count: spare })),
  );
}

/**
 * A button whose dialog says what a change does before it is made.
 * @param {string} title
 * @param {string} of
 * @param {string} effect
 * @param {() => Promise<unknown>} act
 */
function confirming(title, of, effect, act) {
  const name = `${title}: ${of}`;
  const open = () => {
    const dialog = openDialog(name);
    const submit = () => dialog.attempt(() => act().then(() => dialog.close()));
    dialog.body.append(h("p", {}, effect), form(submit, h("button", { class: "main" }, title)));
  };
  return button(`${title}…`, open, { "aria-label": name, "data-key": name });
}

/** @param {string} region */
export function groupsPanel(region) {
  const { security_groups, open_to_all, unreached } = network(region);
  const manages = may("quorate:ManageSecurityGroups");
  const change = (/** @type {string} */ group, /** @type {unknown} */ change) =>
    call("security-group", { region, group, change });
  const source = (/** @type {string} */ id, /** @type {string} */ range) =>
    row(
      range,
      manages &&
        confirming(t("Revoke"), `${id} ${range}`, t("Open connections from this source are cut."), () =>
          change(id, { revoke: [range] }),
        ),
    );
  const cells = (/** @type {Group} */ { id, sources, resources }) => [
    id,
    sources?.length
      ? h(
          "div",
          {},
          sources.map((range) => source(id, range)),
        )
      : hint(sources ? t("Only the region's hosts") : t("Not defined, and so without effect")),
    resources.join(", "),
    manages &&
      sources &&
      confirming(t("Delete"), id, t("The group no longer restricts the resources that name it."), () =>
        change(id, "delete"),
      ),
  ];
  const allow = (/** @type {Record<string, string>} */ { group = "", sources = "" }) =>
    attempt(() => change(group.trim(), { allow: sources.split(/[\s,]+/).filter(Boolean) }));
  return panel(
    region,
    listing(
      [t("Security group"), t("Sources"), t("Resources"), ""],
      list(security_groups).map(cells),
      t("There are none."),
    ),
    list(open_to_all).length > 0 &&
      h("p", { class: "busy" }, t("Open to all who reach a host: {names}", { names: open_to_all.join(", ") })),
    list(unreached).length > 0 &&
      hint(t("Changes do not reach these nodes until they are back: {names}", { names: unreached.join(", ") })),
    manages &&
      form(
        allow,
        input(t("Security group"), { name: "group", required: true, placeholder: "sg-app" }),
        input(t("Sources"), { name: "sources", required: true, placeholder: "10.0.1.0/24" }),
        h("button", {}, t("Allow")),
      ),
  );
}
