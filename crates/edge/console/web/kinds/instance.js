// A DB instance: by itself, as a read replica, or as a member of a cluster.

import { list, rds, send } from "../aws.js";
import { WHEN, classField, multiAzField, nameField, zoneField } from "../offers.js";
import { resourceLink } from "../parts.js";
import { t } from "../words.js";
import { database } from "./database.js";

/** @type {(region: string, name: string) => HTMLElement} An instance of another region is named by its ARN. */
function instanceLink(region, name) {
  const parts = name.split(":");
  return resourceLink(parts[3] ?? region, "instance", parts[6] ?? name);
}

/** @type {import("./kinds.js").Describe} */
export async function describeInstance(region, DBInstanceIdentifier) {
  const [it] = (await send(region, rds("DescribeDBInstances", { DBInstanceIdentifier }))).DBInstances;
  const { act, modify, tasks, shared } = database(region, "DBInstance", it);
  const [{ id }, source, [group]] = [shared, it.ReadReplicaSourceDBInstanceIdentifier, list(it.DBParameterGroups)];
  const cluster =
    it.DBClusterIdentifier &&
    resourceLink(region, it.Engine.startsWith("aurora") ? "aurora" : "multi-az-cluster", it.DBClusterIdentifier);
  const holder = cluster || (source && instanceLink(region, source));
  /** @type {import("./kinds.js").Subject} */
  const member = {
    ...shared,
    facts: [
      ...shared.facts,
      [t("Zone"), it.AvailabilityZone],
      [cluster ? t("Cluster") : t("Source"), holder],
      ...list(it.StatusInfos).map(({ Status, Message = "" }) => [t("Replication"), `${Status} ${Message}`]),
      ...list(it.ReadReplicaDBInstanceIdentifiers).map((name) => [t("Read replica"), instanceLink(region, name)]),
    ],
    endpoint: it.Endpoint,
    login: { ...shared.login, holder },
    instances: [id],
    parameterGroup: group && {
      noun: "DB",
      name: group.DBParameterGroupName,
      status: group.ParameterApplyStatus,
      attach: (DBParameterGroupName) => act("Modify", { DBParameterGroupName }),
    },
    changes: [tasks.resize, tasks.reboot],
    remove: { ...tasks.remove, note: t("Its connections end. The cluster keeps the data."), fields: {} },
  };
  if (cluster) return member;
  return {
    ...member,
    remove: source ? { ...tasks.remove, fields: {} } : tasks.remove,
    changes: [
      tasks.resize,
      tasks.grow,
      tasks.upgrade,
      {
        title: t("Add a read replica"),
        note: t("No connection ends."),
        fields: {
          DBInstanceIdentifier: nameField(`${id}-replica`),
          DBInstanceClass: classField(region, it.DBInstanceClass, it),
          AvailabilityZone: zoneField(region),
        },
        calls: (values) => [rds("CreateDBInstanceReadReplica", { ...values, SourceDBInstanceIdentifier: id })],
      },
      Boolean(source) && {
        title: t("Promote"),
        note: t("It stops replicating from its source permanently, and accepts writes."),
        calls: () => [rds("PromoteReadReplica", { DBInstanceIdentifier })],
      },
      {
        title: t("Set Multi-AZ"),
        note: t("With a standby, each commit waits for a second zone."),
        fields: { MultiAZ: multiAzField(it.MultiAZ === "true"), ...WHEN },
        calls: modify,
      },
      it.MultiAZ === "true" && {
        title: t("Fail over"),
        note: t("Open connections end, and another copy takes over."),
        calls: () => [act("Reboot", { ForceFailover: true })],
      },
      tasks.reboot,
      tasks.power,
      tasks.protect,
    ],
    backups: {
      take: (DBSnapshotIdentifier) => rds("CreateDBSnapshot", { DBInstanceIdentifier, DBSnapshotIdentifier }),
      schedule: tasks.schedule,
      fields: { MultiAZ: multiAzField(it.MultiAZ === "true") },
      restore: (name, at, { MultiAZ }) => [
        rds("RestoreDBInstanceToPointInTime", {
          SourceDBInstanceIdentifier: id,
          TargetDBInstanceIdentifier: name,
          RestoreTime: new Date(at).toJSON(),
          MultiAZ,
        }),
      ],
    },
  };
}
