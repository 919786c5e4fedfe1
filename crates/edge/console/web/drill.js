// Starts a drill, and shows its lines and its verdict.

import { call } from "./api.js";
import { form, h, select } from "./dom.js";
import { may } from "./permissions.js";
import { attempt, part, regionNames } from "./state.js";
import { t } from "./words.js";

const FAULTS = ["kill-zone", "kill-node", "kill-engine", "pause-zone", "pause-node"];

let kind = "multi-az";

export function drillPanel() {
  if (!part("live/processes") || !may("quorate:InjectFault")) return null;
  const run = part("drill");
  const kinds = ["multi-az", "dynamodb", ...(regionNames().length > 1 ? ["global"] : [])];
  const faults = FAULTS.filter((fault) => kind === "multi-az" || fault !== "kill-engine");
  const start = form(
    (values) => attempt(() => call("act", { on: "drill", kind, fault: values.fault ?? FAULTS[0] })),
    select(t("Drill"), kinds, { value: kind, onchange: (event) => attempt(async () => (kind = event.target.value)) }),
    kind !== "global" && select(t("Fault"), faults, { name: "fault" }),
    h("button", { "data-key": "start" }, t("Start drill")),
  );
  /** @type {Record<string, [string, string]>} */
  const verdicts = {
    "running": ["busy", t("The drill is running.")],
    "kept": ["good", t("Kept: the promise held.")],
    "broken": ["bad", t("Broken: the promise did not hold.")],
    "not-run": ["bad", t("The drill could not be run.")],
  };
  const [tone, verdict] = verdicts[run?.state] ?? [
    "quiet",
    t("A drill makes a resource, breaks a zone under load, and counts what was lost."),
  ];
  return h(
    "section",
    { "class": "panel", "data-key": "drill", "aria-label": t("Drills") },
    h("h2", {}, t("Drills")),
    start,
    h("p", { role: "status", class: `verdict ${tone}` }, verdict),
    run?.lines.length > 0 && h("div", { class: "tail", tabindex: 0 }, h("pre", { lang: "en" }, run.lines.join("\n"))),
  );
}
