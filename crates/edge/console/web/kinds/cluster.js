// An Aurora cluster, or a Multi-AZ DB cluster.

import { list, rds, send } from "../aws.js";
import { capacityFields, classField, nameField, zoneField } from "../offers.js";
import { resourceLink } from "../parts.js";
import { t } from "../words.js";
import { database } from "./database.js";

/** @typedef {import("../aws.js").Call} Call */

/** @type {(create: Call, member: {Engine: string, DBInstanceClass: string}, count?: number) => Call[]} Aurora's clusters begin without instances. */
export function withMembers(create, member, count = 1) {
  const { DBClusterIdentifier = "" } = create.parameters;
  const members = Array.from({ length: count }, (_, at) => {
    const own = { DBInstanceIdentifier: `${DBClusterIdentifier}-${at + 1}` };
    return rds(
      "CreateDBInstance",
      { ...own, DBClusterIdentifier, ...member },
      rds("DeleteDBInstance", { ...own, SkipFinalSnapshot: true }),
    );
  });
  return [
    {
      ...create,
      undo: rds("DeleteDBCluster", { DBClusterIdentifier, SkipFinalSnapshot: true, DeleteDBInstances: true }),
    },
    ...members,
  ];
}

/** @type {import("./kinds.js").Describe} */
export async function describeCluster(region, DBClusterIdentifier) {
  const [it] = (await send(region, rds("DescribeDBClusters", { DBClusterIdentifier }))).DBClusters;
  const { act, modify, tasks, shared } = database(region, "DBCluster", it);
  const [{ Engine, Port }, members, isAurora] = [it, list(it.DBClusterMembers), it.Engine.startsWith("aurora")];
  const instances = members.map((one) => one.DBInstanceIdentifier);
  const first =
    instances[0] && (await send(region, rds("DescribeDBInstances", { DBInstanceIdentifier: instances[0] })));
  const DBInstanceClass = first?.DBInstances[0].DBInstanceClass ?? "db.t3.medium";
  return {
    ...shared,
    facts: [
      ...shared.facts,
      ...members.map((one) => [
        one.IsClusterWriter === "true" ? t("Writer") : t("Reader"),
        resourceLink(region, "instance", one.DBInstanceIdentifier),
      ]),
    ],
    endpoint: it.Endpoint && { Address: it.Endpoint, Port },
    readerEndpoint: it.ReaderEndpoint && { Address: it.ReaderEndpoint, Port },
    instances,
    parameterGroup: {
      noun: "DBCluster",
      name: it.DBClusterParameterGroup,
      status: [...new Set(members.map((one) => one.DBClusterParameterGroupStatus))].join(", "),
      attach: (DBClusterParameterGroupName) => act("Modify", { DBClusterParameterGroupName }),
    },
    remove: tasks.remove,
    changes: [
      isAurora && {
        title: t("Add a reader"),
        note: t("No connection ends. Each instance has its own page to change, reboot or delete it."),
        fields: {
          DBInstanceIdentifier: nameField(`${shared.id}-${members.length + 1}`),
          DBInstanceClass: classField(region, DBInstanceClass, it),
          AvailabilityZone: zoneField(region),
        },
        calls: (values) => [rds("CreateDBInstance", { ...values, DBClusterIdentifier, Engine })],
      },
      isAurora && {
        title: t("Set serverless capacity"),
        note: t("No connection ends."),
        fields: capacityFields(it.ServerlessV2ScalingConfiguration ?? {}),
        calls: (ServerlessV2ScalingConfiguration) => modify({ ServerlessV2ScalingConfiguration }),
      },
      ...(isAurora ? [tasks.power] : [tasks.resize, tasks.grow, tasks.reboot]),
      tasks.upgrade,
      {
        title: t("Fail over"),
        note: t("Open connections end, and another copy takes over."),
        calls: () => [act("Failover")],
      },
      tasks.protect,
    ],
    backups: {
      take: (DBClusterSnapshotIdentifier) =>
        rds("CreateDBClusterSnapshot", { DBClusterIdentifier, DBClusterSnapshotIdentifier }),
      schedule: tasks.schedule,
      restore: (name, at) => {
        const restore = rds("RestoreDBClusterToPointInTime", {
          SourceDBClusterIdentifier: DBClusterIdentifier,
          DBClusterIdentifier: name,
          RestoreToTime: new Date(at).toJSON(),
          DBClusterInstanceClass: it.DBClusterInstanceClass,
        });
        return isAurora ? withMembers(restore, { Engine, DBInstanceClass }) : [restore];
      },
    },
  };
}
