// The parameter group of a resource.

import { caches, listAll, rds, send } from "../aws.js";
import { h } from "../dom.js";
import { loaded } from "../loaded.js";
import { hint, listing, panel } from "../parts.js";
import { taskButton } from "../task.js";
import { t } from "../words.js";
import { pendingPanel } from "./change.js";

/** @type {import("../kinds/kinds.js").Tab} */
export function parametersTab(subject, region) {
  if (!subject.parameterGroup) return null;
  const { noun, name, attach } = subject.parameterGroup;
  const [isCache, isDefault, group] = [noun === "Cache", name.startsWith("default."), `${noun}ParameterGroup`];
  const [api, key, familyKey] = [
    isCache ? caches : rds,
    `${group}Name`,
    `${isCache ? "Cache" : "DB"}ParameterGroupFamily`,
  ];
  const load = () =>
    Promise.all([
      send(region, api(`Describe${group}s`, { [key]: name })),
      listAll(region, api(`Describe${noun}Parameters`, { [key]: name }), "Parameters"),
    ]);

  /** @type {(parameter: any, family: string) => import("../task.js").Task} */
  const edit = ({ ParameterName, ParameterValue, ApplyType, AllowedValues, Description = "" }, family) => ({
    title: t("Set"),
    note: `${Description} ${AllowedValues ? t("Allowed: {values}", { values: AllowedValues }) : ""}`,
    fields: {
      ParameterValue: {
        label: t("Value"),
        value: ParameterValue,
        empty: isDefault ? undefined : t("Empty: the default"),
      },
      ...(isDefault && { own: { label: t("Name of the new group"), value: subject.id } }),
    },
    calls: ({ ParameterValue, own = name }) => {
      const parameter = { ParameterName, ...(ParameterValue && { ParameterValue }) };
      const ApplyMethod = ApplyType === "static" ? "pending-reboot" : "immediate";
      // A cache's cluster mode is a parameter of its default group.
      const kept =
        isDefault && name.endsWith(".cluster.on") ? [{ ParameterName: "cluster-enabled", ParameterValue: "yes" }] : [];
      const changed = isCache
        ? { ParameterNameValues: [parameter, ...kept] }
        : { Parameters: [{ ...parameter, ApplyMethod }] };
      const change = api(`${ParameterValue ? "Modify" : "Reset"}${group}`, { [key]: own, ...changed });
      if (!isDefault) return [change];
      return [
        api(
          `Create${group}`,
          { [key]: own, [familyKey]: family, Description: subject.id },
          api(`Delete${group}`, { [key]: own }),
        ),
        { ...change, undo: api(`Reset${group}`, { [key]: own, ResetAllParameters: true }) },
        attach(own),
      ];
    },
  });

  const draw = (/** @type {[any, any[]]} */ [described, parameters]) => {
    const isSet = (/** @type {any} */ one) => Number(one.Source === "user");
    const rows = [...parameters]
      .sort((a, b) => isSet(b) - isSet(a))
      .map((one) => [
        one.ParameterName,
        h(isSet(one) ? "strong" : "span", {}, one.ParameterValue ?? t("default")),
        /^\((\w+)\)/.exec(one.Description ?? "")?.[1],
        one.IsModifiable !== "true"
          ? t("cannot be changed")
          : one.ApplyType === "static" || one.ChangeType === "requires-reboot"
            ? t("at a reboot")
            : t("immediately"),
        one.IsModifiable === "true" &&
          taskButton(region, edit(one, described[`${group}s`][0][familyKey]), one.ParameterName),
      ]);
    return listing([t("Name"), t("Value"), t("Unit"), t("Takes effect"), ""], rows, t("There are none."));
  };
  const about = isDefault
    ? t("{name} cannot be changed. The first change makes a new group.", { name })
    : t("A change reaches all resources that use the group {name}.", { name });
  return [
    pendingPanel(subject),
    panel(t("Parameters"), hint(about), loaded(`${region} ${group} ${name}`, load, draw, 30_000)),
  ];
}
