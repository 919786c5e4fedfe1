// The facts and tasks that DB instances and DB clusters share.

import { rds } from "../aws.js";
import { WHEN, classField, retentionTask, upgradeField } from "../offers.js";
import { yesOrNo } from "../parts.js";
import { t } from "../words.js";

/** @typedef {import("../task.js").Task} Task */
/** @typedef {import("../task.js").Values} Values */

/**
 * @param {string} region
 * @param {"DBInstance" | "DBCluster"} noun
 * @param {any} it Its description.
 */
export function database(region, noun, it) {
  const [id, status] = [it[`${noun}Identifier`], it.DBInstanceStatus ?? it.Status];
  const act = (/** @type {string} */ verb, more = {}) => rds(verb + noun, { [`${noun}Identifier`]: id, ...more });
  const modify = (/** @type {Values} */ values) => [act("Modify", values)];
  const classMember = noun === "DBCluster" ? "DBClusterInstanceClass" : "DBInstanceClass";
  const retention = retentionTask(id, "BackupRetentionPeriod", Number(it.BackupRetentionPeriod), modify);
  /** @satisfies {Record<string, Task>} */
  const tasks = {
    resize: {
      title: t("Change class"),
      note: t("Open connections end. A standby or a reader keeps the pause short."),
      fields: { [classMember]: classField(region, it[classMember], it), ...WHEN },
      calls: modify,
    },
    grow: {
      title: t("Add storage"),
      note: t("No connection ends. Storage cannot shrink again."),
      fields: { AllocatedStorage: { label: t("Storage in GiB"), value: Number(it.AllocatedStorage) }, ...WHEN },
      calls: modify,
    },
    upgrade: {
      title: t("Upgrade"),
      note: t("Open connections end. A major upgrade stops the database until it is done, and cannot be undone."),
      fields: {
        EngineVersion: upgradeField(region, it),
        AllowMajorVersionUpgrade: { label: t("Allow a major upgrade"), value: false },
        ...WHEN,
      },
      calls: modify,
    },
    protect: {
      title: t("Set deletion protection"),
      note: t("While it is on, a deletion is refused."),
      fields: { DeletionProtection: { label: t("Deletion protection"), value: it.DeletionProtection === "true" } },
      calls: modify,
    },
    reboot: {
      title: t("Reboot"),
      note: t("Open connections end. Parameters that wait for a reboot take effect."),
      calls: () => [act("Reboot")],
    },
    power:
      status === "stopped"
        ? { title: t("Start"), note: t("It comes back at the same endpoint."), calls: () => [act("Start")] }
        : {
            title: t("Stop"),
            note: t("Nobody can connect until it is started. Its data stays."),
            calls: () => [act("Stop")],
          },
    schedule: { ...retention, fields: { ...retention.fields, ...WHEN } },
    manage: {
      title: t("Have RDS manage the password"),
      note: t("The master user gets a new password. The old one stops working."),
      calls: () => modify({ ManageMasterUserPassword: true, ApplyImmediately: true }),
    },
    remove: {
      title: t("Delete"),
      note: t("This deletes {name} with all its data.", { name: id }),
      destroys: id,
      fields: { snapshot: { label: t("Name of a final snapshot"), empty: t("Empty: no final snapshot") } },
      // One call, so that a refusal leaves a cluster its instances.
      calls: ({ snapshot }) => [
        act("Delete", {
          FinalDBSnapshotIdentifier: snapshot,
          SkipFinalSnapshot: !snapshot,
          DeleteDBInstances: noun === "DBCluster" || null,
        }),
      ],
    },
  };
  const shared = {
    described: it,
    service: /** @type {const} */ ("rds"),
    id,
    arn: it[`${noun}Arn`],
    status,
    engine: it.Engine,
    dimension: `${noun}Identifier`,
    login: {
      user: it.MasterUsername,
      database: it.DBName ?? it.DatabaseName,
      secret: it.MasterUserSecret?.SecretArn,
      manage: tasks.manage,
    },
    hasTls: true,
    facts: [
      [t("Engine"), `${it.Engine} ${it.EngineVersion}`],
      [t("Instance class"), it[classMember]],
      [t("Storage in GiB"), !it.Engine.startsWith("aurora") && it.AllocatedStorage],
      ["Multi-AZ", yesOrNo(it.MultiAZ)],
      [t("Backup retention period in days"), it.BackupRetentionPeriod],
      [t("Deletion protection"), yesOrNo(it.DeletionProtection)],
      [t("Maintenance window (UTC)"), it.PreferredMaintenanceWindow],
    ],
  };
  return { act, modify, tasks, shared };
}
