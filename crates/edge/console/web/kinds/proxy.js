// A DB proxy, with its targets and endpoints.

import { list, listAll, rds } from "../aws.js";
import { badge, listing, panel, resourceLink } from "../parts.js";
import { t } from "../words.js";

const role = (/** @type {string} */ name) => (name === "READ_ONLY" ? t("Reader") : t("Writer"));

/** @type {(region: string, targets: any[]) => HTMLElement} */
function targetsPanel(region, targets) {
  const rows = targets
    .filter(({ Type }) => Type === "RDS_INSTANCE")
    .map(({ RdsResourceId, Role, TargetHealth }) => [
      resourceLink(region, "instance", RdsResourceId),
      role(Role),
      badge(TargetHealth.State),
      TargetHealth.Description,
    ]);
  return panel(t("Targets"), listing([t("Name"), t("Role"), t("Status"), t("Message")], rows, t("There are none.")));
}

/** @param {any[]} endpoints */
function endpointsPanel(endpoints) {
  const rows = endpoints.map((one) => [one.DBProxyEndpointName, role(one.TargetRole), one.Endpoint]);
  return panel(t("Connect"), listing([t("Name"), t("Role"), t("Endpoint")], rows, t("There are none.")));
}

/** @type {import("./kinds.js").Describe} */
export async function describeProxy(region, DBProxyName) {
  const [[it], [{ TargetGroupName, ConnectionPoolConfig: pool }], targets, endpoints] = await Promise.all([
    listAll(region, rds("DescribeDBProxies", { DBProxyName }), "DBProxies"),
    listAll(region, rds("DescribeDBProxyTargetGroups", { DBProxyName }), "TargetGroups"),
    listAll(region, rds("DescribeDBProxyTargets", { DBProxyName }), "Targets"),
    listAll(region, rds("DescribeDBProxyEndpoints", { DBProxyName }), "DBProxyEndpoints"),
  ]);
  const labels = {
    MaxConnectionsPercent: t("Connections, in percent of the database's limit"),
    MaxIdleConnectionsPercent: t("Idle connections, in percent of that limit"),
    ConnectionBorrowTimeout: t("Connection borrow timeout in seconds"),
  };
  const settings = Object.entries(labels);
  return {
    described: it,
    service: "rds",
    id: it.DBProxyName,
    arn: it.DBProxyArn,
    status: it.Status,
    engine: it.EngineFamily,
    dimension: "ProxyName",
    facts: [
      [t("Engine"), it.EngineFamily],
      [t("Require TLS"), it.RequireTLS === "true" ? t("yes") : t("no")],
      ...settings.map(([name, label]) => [label, pool[name]]),
      ...list(it.Auth).map(({ SecretArn }) => [t("Secret"), SecretArn]),
    ],
    panels: () => [targetsPanel(region, targets), endpointsPanel(endpoints)],
    changes: [
      {
        title: t("Change the pool"),
        note: t("No connection ends."),
        fields: Object.fromEntries(settings.map(([name, label]) => [name, { label, value: Number(pool[name]) }])),
        calls: (ConnectionPoolConfig) => [
          rds("ModifyDBProxyTargetGroup", { DBProxyName, TargetGroupName, ConnectionPoolConfig }),
        ],
      },
    ],
    remove: {
      title: t("Delete"),
      note: t("Its connections end. The database keeps the data."),
      destroys: it.DBProxyName,
      calls: () => [rds("DeleteDBProxy", { DBProxyName })],
    },
  };
}
