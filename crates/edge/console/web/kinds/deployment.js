// A blue/green deployment, with its two sides.

import { list, listAll, rds } from "../aws.js";
import { arnLink, badge, dateTime, hint, listing, panel } from "../parts.js";
import { t } from "../words.js";

/** @param {any} it */
function panels(it) {
  const members = list(it.SwitchoverDetails).map((one) => [arnLink(one.SourceMember), arnLink(one.TargetMember)]);
  const steps = list(it.Tasks).map(({ Name, Status }) => [Name, badge(Status)]);
  return [
    panel(
      t("Members"),
      it.StatusDetails && hint(it.StatusDetails),
      listing([t("Blue"), t("Green")], members, t("There are none.")),
    ),
    panel(t("Preparation"), listing([t("Name"), t("Status")], steps, t("There are none."))),
  ];
}

/** @type {import("./kinds.js").Describe} */
export async function describeDeployment(region, id) {
  const own = { BlueGreenDeploymentIdentifier: id };
  const [it] = await listAll(region, rds("DescribeBlueGreenDeployments", own), "BlueGreenDeployments");
  const isSwitched = it.Status === "SWITCHOVER_COMPLETED";
  return {
    described: it,
    service: "rds",
    id: it.BlueGreenDeploymentName,
    arn: it.Source.replace(/:(db|cluster):.*/, `:deployment:${it.BlueGreenDeploymentIdentifier}`),
    status: it.Status,
    engine: "",
    facts: [[t("Created"), dateTime(it.CreateTime)]],
    panels: () => panels(it),
    changes: [
      !isSwitched && {
        title: t("Switch over"),
        note: t("The green environment takes over names and endpoints. Direct connections end, and no write is lost."),
        fields: { SwitchoverTimeout: { label: t("Switchover timeout in seconds"), value: 300 } },
        calls: (values) => [rds("SwitchoverBlueGreenDeployment", { ...own, ...values })],
      },
    ],
    remove: {
      title: t("Delete"),
      note: t("Replication ends. The databases stay, unless you delete them too."),
      fields: { DeleteTarget: { label: t("Delete the green environment too"), value: false, when: () => !isSwitched } },
      destroys: it.BlueGreenDeploymentName,
      calls: ({ DeleteTarget }) => [rds("DeleteBlueGreenDeployment", { ...own, DeleteTarget })],
    },
  };
}
