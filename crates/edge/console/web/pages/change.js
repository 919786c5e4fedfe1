// The changes that a resource takes, those that wait, and its tags.

import { caches, listAll, rds, tables } from "../aws.js";
import { h, table } from "../dom.js";
import { loaded } from "../loaded.js";
import { facts, hint, listing, panel } from "../parts.js";
import { taskButton } from "../task.js";
import { t } from "../words.js";

/** @typedef {import("../kinds/kinds.js").Subject} Subject */

/** @type {Record<string, string>} */
const LABELS = {
  AllocatedStorage: t("Storage in GiB"),
  BackupRetentionPeriod: t("Backup retention period in days"),
  CacheNodeType: t("Node type"),
  DBInstanceClass: t("Instance class"),
  EngineVersion: t("Version"),
};

/** @param {Subject} subject */
export function pendingPanel({ described, parameterGroup }) {
  const pending = Object.entries(described.PendingModifiedValues ?? {}).map(([name, value]) => [
    LABELS[name] ?? name,
    typeof value === "object" ? JSON.stringify(value) : value,
  ]);
  const waitsForReboot = parameterGroup?.status?.includes("pending-reboot");
  return (
    (pending.length > 0 || waitsForReboot) &&
    panel(
      t("Pending"),
      pending.length > 0 && [
        facts(pending),
        hint(t("The next maintenance window applies these. So does any change that is applied immediately.")),
      ],
      waitsForReboot && h("p", {}, t("Changed parameters wait for a reboot.")),
    )
  );
}

/** @type {(subject: Subject, region: string) => HTMLElement} */
function tagsPanel({ service, arn }, region) {
  const api = { rds, elasticache: caches, dynamodb: tables }[service];
  const [member, listed, read, add, remove] =
    service === "dynamodb"
      ? ["ResourceArn", "Tags", "ListTagsOfResource", "TagResource", "UntagResource"]
      : ["ResourceName", "TagList", "ListTagsForResource", "AddTagsToResource", "RemoveTagsFromResource"];
  const draw = (/** @type {any[]} */ tags) => {
    const rows = tags.map(({ Key, Value }) => [
      Key,
      Value,
      taskButton(region, { title: t("Remove"), calls: () => [api(remove, { [member]: arn, TagKeys: [Key] })] }, Key),
    ]);
    return listing([t("Key"), t("Value"), ""], rows, t("There are none."));
  };
  return panel(
    t("Tags"),
    loaded(`tags ${arn}`, () => listAll(region, api(read, { [member]: arn }), listed), draw),
    taskButton(region, {
      title: t("Set a tag"),
      fields: { Key: { label: t("Key") }, Value: { label: t("Value"), empty: "" } },
      calls: (tag) => [api(add, { [member]: arn, Tags: [tag] })],
    }),
  );
}

/** @type {import("../kinds/kinds.js").Tab} */
export function changeTab(subject, region) {
  const rows = subject.changes
    .flatMap((task) => (task ? [[taskButton(region, task, subject.id), task.note]] : []))
    .filter(([button]) => button);
  return [
    pendingPanel(subject),
    rows.length > 0 && panel(t("Change"), table([t("Action"), t("Effect")], rows)),
    tagsPanel(subject, region),
  ];
}
