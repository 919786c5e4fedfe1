// The snapshots of all services in one shape.

import { caches, listAll, rds, tables } from "../aws.js";
import { classField, multiAzField } from "../offers.js";
import { withMembers } from "./cluster.js";

/**
 * @typedef {import("../aws.js").Call} Call
 * @typedef {object} Snapshot
 * @property {string} name
 * @property {string} source
 * @property {string} kind Of the resource that a restore makes.
 * @property {string} status
 * @property {number} at
 * @property {import("../task.js").Task["fields"]} [fields] The settings that a restore needs beside a name.
 * @property {(values: import("../task.js").Values) => Call[]} restore
 * @property {Call} remove
 * @typedef {(region: string, source?: string) => Promise<Snapshot[]>} Lister
 */

/** @type {Lister} */
async function ofInstances(region, DBInstanceIdentifier) {
  const all = await listAll(region, rds("DescribeDBSnapshots", { DBInstanceIdentifier }), "DBSnapshots");
  return all.map(({ DBSnapshotIdentifier, ...it }) => ({
    name: DBSnapshotIdentifier,
    source: it.DBInstanceIdentifier,
    kind: "instance",
    status: it.Status,
    at: Date.parse(it.SnapshotCreateTime),
    fields: { MultiAZ: multiAzField(false) },
    restore: ({ name, MultiAZ }) => [
      rds("RestoreDBInstanceFromDBSnapshot", { DBSnapshotIdentifier, DBInstanceIdentifier: name, MultiAZ }),
    ],
    remove: rds("DeleteDBSnapshot", { DBSnapshotIdentifier }),
  }));
}

/** @type {Lister} */
async function ofClusters(region, DBClusterIdentifier) {
  const all = await listAll(region, rds("DescribeDBClusterSnapshots", { DBClusterIdentifier }), "DBClusterSnapshots");
  return all.map((it) => {
    const [{ DBClusterSnapshotIdentifier, Engine }, isAurora] = [it, it.Engine.startsWith("aurora")];
    return {
      name: DBClusterSnapshotIdentifier,
      source: it.DBClusterIdentifier,
      kind: isAurora ? "aurora" : "multi-az-cluster",
      status: it.Status,
      at: Date.parse(it.SnapshotCreateTime),
      fields: { DBInstanceClass: classField(region, isAurora ? "db.t3.medium" : "db.m6gd.large", it) },
      restore: ({ name, DBInstanceClass }) => {
        const restore = rds("RestoreDBClusterFromSnapshot", {
          SnapshotIdentifier: DBClusterSnapshotIdentifier,
          DBClusterIdentifier: name,
          Engine,
          DBClusterInstanceClass: isAurora ? null : DBInstanceClass,
        });
        return isAurora ? withMembers(restore, { Engine, DBInstanceClass }) : [restore];
      },
      remove: rds("DeleteDBClusterSnapshot", { DBClusterSnapshotIdentifier }),
    };
  });
}

/** @type {Lister} */
async function ofTables(region, TableName) {
  const all = await listAll(region, tables("ListBackups", { TableName, BackupType: "ALL" }), "BackupSummaries");
  return all.map(({ BackupArn, ...it }) => ({
    name: it.BackupName,
    source: it.TableName,
    kind: "table",
    status: it.BackupStatus,
    at: it.BackupCreationDateTime * 1000,
    restore: ({ name }) => [tables("RestoreTableFromBackup", { BackupArn, TargetTableName: name })],
    remove: tables("DeleteBackup", { BackupArn }),
  }));
}

/** @type {Lister} */
async function ofCaches(region, source) {
  const all = await listAll(region, caches("DescribeSnapshots"), "Snapshots");
  const own = all.filter((it) => !source || [it.ReplicationGroupId, it.CacheClusterId].includes(source));
  return own.map(({ SnapshotName, ...it }) => ({
    name: SnapshotName,
    source: it.ReplicationGroupId ?? it.CacheClusterId,
    kind: "replication-group",
    status: it.SnapshotStatus,
    at: Date.parse(it.NodeSnapshots?.[0]?.SnapshotCreateTime),
    restore: ({ name }) => [
      caches("CreateReplicationGroup", { SnapshotName, ReplicationGroupId: name, ReplicationGroupDescription: name }),
    ],
    remove: caches("DeleteSnapshot", { SnapshotName }),
  }));
}

/** @type {Lister} */
async function ofServerless(region, ServerlessCacheName) {
  const all = await listAll(
    region,
    caches("DescribeServerlessCacheSnapshots", { ServerlessCacheName }),
    "ServerlessCacheSnapshots",
  );
  return all.map(({ ServerlessCacheSnapshotName, ServerlessCacheConfiguration: of, ...it }) => ({
    name: ServerlessCacheSnapshotName,
    source: of.ServerlessCacheName,
    kind: "serverless-cache",
    status: it.Status,
    at: Date.parse(it.CreateTime),
    restore: ({ name }) => [
      caches("CreateServerlessCache", {
        ServerlessCacheName: name,
        Engine: of.Engine,
        SnapshotArnsToRestore: [it.ARN],
      }),
    ],
    remove: caches("DeleteServerlessCacheSnapshot", { ServerlessCacheSnapshotName }),
  }));
}

/** @type {Record<string, Lister>} By the kind of their source. */
export const SNAPSHOTS = {
  "instance": ofInstances,
  "multi-az-cluster": ofClusters,
  "aurora": ofClusters,
  "table": ofTables,
  "replication-group": ofCaches,
  "cache-cluster": ofCaches,
  "serverless-cache": ofServerless,
};
