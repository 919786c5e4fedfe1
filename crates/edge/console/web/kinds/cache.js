// ElastiCache's replication groups, cache clusters and serverless caches.

import { caches, list, send } from "../aws.js";
import { WHEN, cacheUpgradeField, nodeTypeField, retentionTask } from "../offers.js";
import { resourceLink, yesOrNo } from "../parts.js";
import { t } from "../words.js";

/** @typedef {import("../task.js").Task} Task */
/** @typedef {import("./kinds.js").Describe} Describe */

/**
 * The parts that all three share.
 * @param {string} region
 * @param {string} noun
 * @param {string} key The member that names it.
 * @param {any} it Its description.
 * @param {any} node The description that has its version and its parameter group.
 */
function cache(region, noun, key, it, node = it) {
  const [id, isServerless, group] = [it[key], noun === "ServerlessCache", node.CacheParameterGroup];
  const act = (/** @type {string} */ action, more = {}) => caches(action, { [key]: id, ...more });
  const modify = (/** @type {object} */ values) => [act(`Modify${noun}`, values)];
  const hasSnapshots = isServerless || node.Engine !== "memcached";
  const final = { label: t("Name of a final snapshot"), empty: t("Empty: no final snapshot") };
  const note = hasSnapshots
    ? t("Open connections may end. A replica keeps the pause short.")
    : t("Open connections end, and the cache loses its items.");
  const destroys = hasSnapshots ? undefined : id;
  /** @type {import("./kinds.js").Subject} */
  const shared = {
    described: it,
    service: "elasticache",
    id,
    arn: it.ARN,
    status: it.Status ?? it.CacheClusterStatus,
    engine: node.Engine,
    dimension: isServerless ? "clusterId" : key,
    hasTls: isServerless || it.TransitEncryptionEnabled === "true",
    facts: [
      [t("Engine"), `${node.Engine} ${node.EngineVersion ?? it.FullEngineVersion ?? ""}`],
      [t("Node type"), it.CacheNodeType],
      [t("Backup retention period in days"), it.SnapshotRetentionLimit],
      [t("Maintenance window (UTC)"), node.PreferredMaintenanceWindow],
    ],
    parameterGroup: group && {
      noun: "Cache",
      name: group.CacheParameterGroupName,
      status: group.ParameterApplyStatus,
      attach: (CacheParameterGroupName) => modify({ CacheParameterGroupName })[0],
    },
    changes: [
      {
        title: t("Change node type"),
        note,
        destroys,
        fields: { CacheNodeType: nodeTypeField(it.CacheNodeType), ...WHEN },
        calls: modify,
      },
      {
        title: t("Upgrade"),
        note,
        destroys,
        fields: { EngineVersion: cacheUpgradeField(region, node), ...WHEN },
        calls: modify,
      },
    ],
    remove: {
      title: t("Delete"),
      note: t("This deletes {name} with all its data.", { name: id }),
      destroys: id,
      fields: hasSnapshots ? { [isServerless ? "FinalSnapshotName" : "FinalSnapshotIdentifier"]: final } : {},
      calls: (values) => [act(`Delete${noun}`, values)],
    },
  };
  if (hasSnapshots) {
    const snapshot = isServerless ? "ServerlessCacheSnapshot" : "Snapshot";
    shared.backups = {
      take: (name) => act(`Create${snapshot}`, { [`${snapshot}Name`]: name }),
      schedule: retentionTask(id, "SnapshotRetentionLimit", Number(it.SnapshotRetentionLimit ?? 0), modify),
    };
  }
  return { act, modify, shared };
}

/** @type {(region: string, id: string) => Promise<any>} */
const describeNode = async (region, CacheClusterId) =>
  (await send(region, caches("DescribeCacheClusters", { CacheClusterId, ShowCacheNodeInfo: true }))).CacheClusters[0];

/** @type {Describe} */
export async function describeGroup(region, ReplicationGroupId) {
  const [it] = (await send(region, caches("DescribeReplicationGroups", { ReplicationGroupId }))).ReplicationGroups;
  const [nodes, shards] = [list(it.MemberClusters), list(it.NodeGroups)];
  const { act, shared } = cache(
    region,
    "ReplicationGroup",
    "ReplicationGroupId",
    it,
    nodes[0] && (await describeNode(region, nodes[0])),
  );
  const [replicas, shardIds] = [list(shards[0]?.NodeGroupMembers).length - 1, shards.map((shard) => shard.NodeGroupId)];
  return {
    ...shared,
    facts: [
      ...shared.facts,
      [t("Cluster mode"), yesOrNo(it.ClusterEnabled)],
      ...nodes.map((id) => [t("Node"), resourceLink(region, "cache-cluster", id)]),
    ],
    endpoint: it.ConfigurationEndpoint ?? shards[0]?.PrimaryEndpoint,
    readerEndpoint: shards[0]?.ReaderEndpoint,
    changes: [
      ...shared.changes,
      {
        title: t("Set replicas"),
        note: t("Only connections to nodes that are removed end."),
        fields: { NewReplicaCount: { label: t("Replicas per shard"), value: replicas } },
        calls: ({ NewReplicaCount }) => [
          act(`${NewReplicaCount > replicas ? "Increase" : "Decrease"}ReplicaCount`, {
            NewReplicaCount,
            ApplyImmediately: true,
          }),
        ],
      },
      it.ClusterEnabled === "true" && {
        title: t("Set shards"),
        note: t("Only connections to nodes that are removed end."),
        fields: { NodeGroupCount: { label: t("Shards"), value: shards.length } },
        calls: ({ NodeGroupCount }) => [
          act("ModifyReplicationGroupShardConfiguration", {
            NodeGroupCount,
            NodeGroupsToRemove: NodeGroupCount < shards.length ? shardIds.slice(NodeGroupCount) : null,
            ApplyImmediately: true,
          }),
        ],
      },
      {
        title: t("Fail over"),
        note: t("Open connections end, and another copy takes over."),
        fields: { NodeGroupId: { label: t("Shard"), choices: () => shardIds } },
        calls: (values) => [act("TestFailover", values)],
      },
    ],
  };
}

/** @type {Describe} */
export async function describeCacheCluster(region, id) {
  const it = await describeNode(region, id);
  const { act, modify, shared } = cache(region, "CacheCluster", "CacheClusterId", it);
  const [nodes, group] = [list(it.CacheNodes).map((node) => node.CacheNodeId), it.ReplicationGroupId];
  return {
    ...shared,
    ...(group && { parameterGroup: undefined, backups: undefined }),
    facts: [
      ...shared.facts,
      [t("Nodes"), it.NumCacheNodes],
      [t("Cluster"), group && resourceLink(region, "replication-group", group)],
    ],
    endpoint: it.ConfigurationEndpoint ?? list(it.CacheNodes)[0]?.Endpoint,
    changes: [
      ...(group ? [] : shared.changes),
      it.Engine === "memcached" && {
        title: t("Set nodes"),
        note: t("Clients redistribute their keys, which causes some cache misses."),
        fields: { NumCacheNodes: { label: t("Nodes"), value: nodes.length }, ...WHEN },
        calls: (values) =>
          modify({
            ...values,
            CacheNodeIdsToRemove: values.NumCacheNodes < nodes.length ? nodes.slice(values.NumCacheNodes) : null,
          }),
      },
      {
        title: t("Reboot"),
        note: t("Open connections end, and items may be lost."),
        destroys: shared.id,
        calls: () => [act("RebootCacheCluster", { CacheNodeIdsToReboot: nodes })],
      },
    ],
  };
}

/** @type {Describe} */
export async function describeServerless(region, ServerlessCacheName) {
  const [it] = (await send(region, caches("DescribeServerlessCaches", { ServerlessCacheName }))).ServerlessCaches;
  const { modify, shared } = cache(region, "ServerlessCache", "ServerlessCacheName", it);
  const { DataStorage, ECPUPerSecond } = it.CacheUsageLimits ?? {};
  const [storage, rate] = [t("Maximum data storage in GB"), t("Maximum ECPUs per second")];
  /** @type {Task} */
  const limit = {
    title: t("Set limits"),
    note: t("No connection ends. 0 removes a limit."),
    fields: {
      storage: { label: storage, value: Number(DataStorage?.Maximum ?? 0) },
      rate: { label: rate, value: Number(ECPUPerSecond?.Maximum ?? 0) },
    },
    calls: ({ storage, rate }) =>
      modify({
        CacheUsageLimits: {
          DataStorage: { Minimum: Number(DataStorage?.Minimum ?? 0), Maximum: storage, Unit: "GB" },
          ECPUPerSecond: { Minimum: Number(ECPUPerSecond?.Minimum ?? 0), Maximum: rate },
        },
      }),
  };
  const facts = [...shared.facts, [storage, DataStorage?.Maximum], [rate, ECPUPerSecond?.Maximum]];
  return { ...shared, facts, endpoint: it.Endpoint, readerEndpoint: it.ReaderEndpoint, changes: [limit] };
}
