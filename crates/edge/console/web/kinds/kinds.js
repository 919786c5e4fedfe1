// The kinds of resources. Each turns its API's description into a subject, which is all that pages know of it.

import { t } from "../words.js";
import { describeCacheCluster, describeGroup, describeServerless } from "./cache.js";
import { describeCluster } from "./cluster.js";
import { describeDeployment } from "./deployment.js";
import { describeGlobal } from "./global.js";
import { describeInstance } from "./instance.js";
import { describeProxy } from "./proxy.js";
import { describeTable } from "./table.js";

/**
 * @typedef {import("../task.js").Task} Task
 * @typedef {import("../aws.js").Call} Call
 * @typedef {{Address: string, Port: string}} Endpoint
 *
 * @typedef {object} Subject
 * @property {any} described The API's answer.
 * @property {"rds" | "elasticache" | "dynamodb"} service
 * @property {string} id
 * @property {string} arn
 * @property {string} status
 * @property {string} engine
 * @property {import("../dom.js").Leaf[][]} facts
 * @property {string} [dimension] The name under which CloudWatch knows it.
 * @property {(Task | false)[]} changes
 * @property {Task} remove
 * @property {() => HTMLElement[]} [panels] The overview shows them in place of copies and events.
 * @property {Endpoint} [endpoint]
 * @property {Endpoint} [readerEndpoint]
 * @property {boolean} [hasTls]
 * @property {{user: string, database?: string, secret?: string, holder?: HTMLElement, manage: Task}} [login] `holder` links to the resource that has its password.
 * @property {string[]} [instances] The DB instances that have its logs.
 * @property {{noun: string, name: string, status?: string, attach: (name: string) => Call}} [parameterGroup]
 * @property {{take: (name: string) => Call, schedule: Task, fields?: Task["fields"], restore?: (name: string, at: number, values: import("../task.js").Values) => Call[]}} [backups] `fields` are further settings of a restore.
 *
 * @typedef {(region: string, id: string) => Promise<Subject>} Describe
 * @typedef {(subject: Subject, region: string, kind: string) => import("../dom.js").Child} Tab
 */

/**
 * A kind with `onlyTabs` has no data of its own, so the picture leaves it out.
 * @type {Record<string, {title: string, describe: Describe, onlyTabs?: string[]}>}
 */
export const KINDS = {
  "instance": { title: t("RDS: DB instance"), describe: describeInstance },
  "multi-az-cluster": { title: t("RDS: Multi-AZ DB cluster"), describe: describeCluster },
  "aurora": { title: t("Aurora: DB cluster"), describe: describeCluster },
  "proxy": { title: t("RDS: DB proxy"), describe: describeProxy, onlyTabs: ["overview", "change", "monitoring"] },
  "blue-green": {
    title: t("RDS: blue/green deployment"),
    describe: describeDeployment,
    onlyTabs: ["overview", "change"],
  },
  "global-cluster": { title: t("Aurora: global cluster"), describe: describeGlobal, onlyTabs: ["overview", "change"] },
  "table": { title: t("DynamoDB: table"), describe: describeTable },
  "replication-group": { title: t("ElastiCache: Redis or Valkey"), describe: describeGroup },
  "cache-cluster": { title: t("ElastiCache: single node"), describe: describeCacheCluster },
  "memcached": { title: t("ElastiCache: Memcached"), describe: describeCacheCluster },
  "serverless-cache": { title: t("ElastiCache: serverless"), describe: describeServerless },
};
