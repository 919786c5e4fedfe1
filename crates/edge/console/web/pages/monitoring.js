// CloudWatch's metrics and alarms.

import { cloudWatch, list, listAll, send } from "../aws.js";
import { h, select } from "../dom.js";
import { loaded } from "../loaded.js";
import { nameField } from "../offers.js";
import { badge, hint, listing, panel } from "../parts.js";
import { plot } from "../plots.js";
import { now, redraw, regionNames } from "../state.js";
import { taskButton } from "../task.js";
import { bytes, number, t } from "../words.js";

/** @typedef {[name: string, title: string, format?: (value: number) => string, statistic?: string]} Metric */

const count = (/** @type {number} */ value) => number(value, 2);
/** @type {Metric} */
const CPU = ["CPUUtilization", t("CPU use, in percent")];

/** @type {Record<string, [string, Metric[]]>} By kind, or else by service. A sum is shown per second. */
const METRICS = {
  rds: [
    "AWS/RDS",
    [
      CPU,
      ["FreeableMemory", t("Free memory"), bytes],
      ["DatabaseConnections", t("Connections")],
      ["ReplicaLag", t("Lag, in seconds"), count, "Maximum"],
      ["AuroraReplicaLag", t("Lag, in milliseconds"), count, "Maximum"],
      ["BlockedTransactions", t("Blocked transactions"), count, "Maximum"],
      ["ReadThroughput", t("Bytes read per second"), bytes],
      ["WriteThroughput", t("Bytes written per second"), bytes],
      ["FreeStorageSpace", t("Free storage"), bytes],
      ["VolumeBytesUsed", t("Stored data"), bytes],
      ["ServerlessDatabaseCapacity", t("Serverless capacity, in ACUs")],
    ],
  ],
  proxy: [
    "AWS/RDS",
    [
      ["ClientConnections", t("Client connections per gateway")],
      ["DatabaseConnections", t("Database connections per gateway")],
      ["DatabaseConnectionsCurrentlySessionPinned", t("Pinned connections per gateway")],
      ["DatabaseConnectionsBorrowLatency", t("Connection borrow latency, in microseconds")],
    ],
  ],
  elasticache: [
    "AWS/ElastiCache",
    [
      CPU,
      ["BytesUsedForCache", t("Stored data"), bytes],
      ["BytesUsedForCacheItems", t("Stored data"), bytes],
      ["CurrConnections", t("Connections")],
      ["CurrItems", t("Items")],
      ["ReplicationLag", t("Lag, in seconds"), count, "Maximum"],
      ["NetworkBytesOut", t("Bytes read per second"), bytes, "Sum"],
      ["NetworkBytesIn", t("Bytes written per second"), bytes, "Sum"],
      ["Evictions", t("Evictions per second"), count, "Sum"],
    ],
  ],
  dynamodb: [
    "AWS/DynamoDB",
    [
      ["ConsumedReadCapacityUnits", t("Read capacity units"), count, "Sum"],
      ["ConsumedWriteCapacityUnits", t("Write capacity units"), count, "Sum"],
      ["ReadThrottleEvents", t("Throttled reads per second"), count, "Sum"],
      ["WriteThrottleEvents", t("Throttled writes per second"), count, "Sum"],
    ],
  ],
};

/** The seconds of each span, and of one of its points. */
const SPANS = {
  [t("Last hour")]: [3_600, 60],
  [t("Last day")]: [86_400, 300],
  [t("Last two weeks")]: [1_209_600, 3_600],
};
let [span] = Object.keys(SPANS);

/** @type {(region: string, isWanted?: (alarm: any) => boolean) => HTMLElement} */
function alarmList(region, isWanted = () => true) {
  const draw = (/** @type {any[]} */ alarms) => {
    const rows = alarms
      .filter(isWanted)
      .map(({ AlarmName, StateValue, MetricName, StateReason }) => [
        AlarmName,
        badge(StateValue),
        MetricName,
        StateReason,
        taskButton(
          region,
          { title: t("Remove"), calls: () => [cloudWatch("DeleteAlarms", { AlarmNames: [AlarmName] })] },
          AlarmName,
        ),
      ]);
    return listing([t("Name"), t("Status"), t("Metric"), t("Message"), ""], rows, t("There are none."));
  };
  return loaded(`alarms ${region}`, () => listAll(region, cloudWatch("DescribeAlarms"), "MetricAlarms"), draw);
}

export const alarmsView = () => regionNames().map((name) => panel(t("Alarms in {name}", { name }), alarmList(name)));

/** @type {import("../kinds/kinds.js").Tab} */
export function monitoringTab({ id, arn, service, dimension }, region, kind) {
  const [[Namespace, metrics], [seconds, Period], Dimensions] = [
    METRICS[kind] ?? METRICS[service],
    SPANS[span],
    [{ Name: dimension, Value: id }],
  ];
  const MetricDataQueries = metrics.map(([MetricName, , , Stat = "Average"], at) => ({
    Id: `m${at}`,
    MetricStat: { Metric: { Namespace, MetricName, Dimensions }, Period, Stat },
  }));
  const load = () =>
    send(
      region,
      cloudWatch("GetMetricData", {
        MetricDataQueries,
        StartTime: now() / 1000 - seconds,
        EndTime: now() / 1000 + Period,
        ScanBy: "TimestampAscending",
      }),
    );
  const draw = (/** @type {any} */ { MetricDataResults }) => {
    const plots = list(MetricDataResults)
      .filter(({ Values }) => Values.length > 0)
      .map(({ Id, Timestamps, Values }) => {
        const [, title, format = count, statistic] = metrics[Number(Id.slice(1))];
        /** @type {[number, number][]} */
        const samples = list(Timestamps).map((time, at) => [
          time * 1000,
          Values[at] / (statistic === "Sum" ? Period : 1),
        ]);
        return panel(title, plot([["", samples]], id, format, Period * 1_500));
      });
    return plots.length > 0 ? h("div", { class: "plots" }, plots) : hint(t("There are no samples yet."));
  };
  /** @type {import("../task.js").Task} */
  const alarm = {
    title: t("Set an alarm"),
    note: t("It compares each minute's value. An alarm of the same name is replaced."),
    fields: {
      AlarmName: nameField(),
      MetricName: { label: t("Metric"), choices: () => metrics.map(([name]) => name) },
      Statistic: { label: t("Statistic"), choices: () => ["Average", "Maximum", "Minimum", "Sum"] },
      ComparisonOperator: {
        label: t("Condition"),
        choices: () => ({ GreaterThanThreshold: ">", LessThanThreshold: "<" }),
      },
      Threshold: { label: t("Threshold"), value: 80 },
      EvaluationPeriods: { label: t("Evaluation periods, in minutes"), value: 3 },
    },
    calls: (values) => [cloudWatch("PutMetricAlarm", { ...values, Namespace, Dimensions, Period: 60 })],
  };
  return [
    h(
      "p",
      {},
      select(t("Time"), Object.keys(SPANS), {
        value: span,
        onchange: (event) => ((span = event.target.value), redraw()),
      }),
    ),
    loaded(`metrics ${arn} ${span}`, load, draw, 5_000),
    panel(
      t("Alarms"),
      alarmList(region, (one) => list(one.Dimensions).some(({ Name, Value }) => Name === dimension && Value === id)),
      taskButton(region, alarm, id),
    ),
  ];
}
