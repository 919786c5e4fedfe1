// Contributor Insights: the hottest and the most throttled keys of a table and its global indexes.

import { cloudWatch, list, send, tables } from "../aws.js";
import { h, select } from "../dom.js";
import { loaded } from "../loaded.js";
import { hint, listing, panel, row } from "../parts.js";
import { now, redraw } from "../state.js";
import { taskButton } from "../task.js";
import { number, t } from "../words.js";

/** @type {Record<string, string>} By the part of a rule's name that tells its kind. */
const TITLES = {
  PKC: t("Hottest partition keys"),
  SKC: t("Hottest items"),
  PKT: t("Most throttled partition keys"),
  SKT: t("Most throttled items"),
};
const SPANS = { [t("Last five minutes")]: 300, [t("Last hour")]: 3_600 };
let [span] = Object.keys(SPANS);

/** @type {(region: string, RuleName: string) => HTMLElement} */
function ranking(region, RuleName) {
  const kind = RuleName.split("-")[1];
  const load = () => {
    const EndTime = Math.ceil(now() / 1000);
    return send(
      region,
      cloudWatch("GetInsightRuleReport", { RuleName, StartTime: EndTime - SPANS[span], EndTime, Period: 3_600 }),
    );
  };
  const draw = (/** @type {any} */ { Contributors, AggregateValue }) =>
    listing(
      [t("Key"), kind.endsWith("T") ? t("Throttled requests") : "RCU + 3 × WCU", "%"],
      list(Contributors).map(({ Keys, ApproximateAggregateValue: value }) => [
        Keys.join(" · "),
        Math.ceil(value),
        number((100 * value) / AggregateValue),
      ]),
      t("There are none. Keys are reported once a minute."),
    );
  return panel(TITLES[kind], loaded(`${region} ${RuleName} ${span}`, load, draw, 5_000));
}

/** @type {import("../kinds/kinds.js").Tab} */
export function hotKeysTab({ id: TableName, arn, described }, region) {
  const section = (/** @type {{IndexName?: string}} */ { IndexName }) => {
    const draw = (/** @type {any} */ { ContributorInsightsRuleList: rules }) => {
      const task = {
        title: rules ? t("Disable Contributor Insights") : t("Enable Contributor Insights"),
        note: t("Contributor Insights shows the hottest keys to everyone who may read CloudWatch."),
        calls: () => [
          tables("UpdateContributorInsights", {
            TableName,
            IndexName,
            ContributorInsightsAction: rules ? "DISABLE" : "ENABLE",
          }),
        ],
      };
      return [
        row(
          h("h2", { class: "grows" }, IndexName ? `${t("Index")}: ${IndexName}` : TableName),
          taskButton(region, task, IndexName ?? TableName),
        ),
        rules
          ? h(
              "div",
              { class: "plots" },
              list(rules).map((rule) => ranking(region, rule)),
            )
          : hint(task.note),
      ];
    };
    return loaded(
      `contributors ${arn} ${IndexName}`,
      () => send(region, tables("DescribeContributorInsights", { TableName, IndexName })),
      draw,
    );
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
    [{}, ...list(described.GlobalSecondaryIndexes)].map(section),
  ];
}
