// A global cluster, with its DB cluster in each region.

import { list, listAll, rds } from "../aws.js";
import { arnLink, badge, listing, panel, yesOrNo } from "../parts.js";
import { t } from "../words.js";

const regionOf = (/** @type {any} */ member) => member.DBClusterArn.split(":")[3];

/** @param {any[]} members */
function membersPanel(members) {
  const rows = members.map((one) => [
    arnLink(one.DBClusterArn),
    regionOf(one),
    one.IsWriter === "true" ? t("Primary") : t("Secondary"),
    one.SynchronizationStatus && badge(one.SynchronizationStatus),
  ]);
  return panel(t("Members"), listing([t("Name"), t("Region"), t("Role"), t("Status")], rows, t("There are none.")));
}

/** @type {import("./kinds.js").Describe} */
export async function describeGlobal(region, GlobalClusterIdentifier) {
  const own = { GlobalClusterIdentifier };
  const [it] = await listAll(region, rds("DescribeGlobalClusters", own), "GlobalClusters");
  const members = list(it.GlobalClusterMembers);
  const secondaries = members.filter(({ IsWriter }) => IsWriter !== "true");
  const choices = () => Object.fromEntries(secondaries.map((one) => [one.DBClusterArn, regionOf(one)]));
  return {
    described: it,
    service: "rds",
    id: it.GlobalClusterIdentifier,
    arn: it.GlobalClusterArn,
    status: it.Status,
    engine: it.Engine,
    facts: [
      [t("Engine"), `${it.Engine} ${it.EngineVersion}`],
      [t("Endpoint"), it.Endpoint],
      [t("Deletion protection"), yesOrNo(it.DeletionProtection)],
    ],
    panels: () => [membersPanel(members)],
    changes: [
      secondaries.length > 0 && {
        title: t("Switch over"),
        note: t("Another region takes the writes. Open connections end, and no write is lost."),
        fields: { TargetDbClusterIdentifier: { label: t("New primary"), choices } },
        calls: (values) => [rds("SwitchoverGlobalCluster", { ...own, ...values })],
      },
      {
        title: t("Set deletion protection"),
        note: t("While it is on, a deletion is refused."),
        fields: { DeletionProtection: { label: t("Deletion protection"), value: it.DeletionProtection === "true" } },
        calls: (values) => [rds("ModifyGlobalCluster", { ...own, ...values })],
      },
    ],
    remove: {
      title: t("Delete"),
      note: t("It must have no members."),
      destroys: it.GlobalClusterIdentifier,
      calls: () => [rds("DeleteGlobalCluster", own)],
    },
  };
}
