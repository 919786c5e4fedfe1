// The page: its session, its views, and the stream that keeps them fresh.

import { Refusal, call, openSession, watch } from "./api.js";
import { forgetClocks, isAnyRunning, observe } from "./clock.js";
import { openCreate } from "./create.js";
import { button, h, patch } from "./dom.js";
import { eventsView } from "./events.js";
import { loadLogs, logsView } from "./logs.js";
import { regionView } from "./model.js";
import { adminView } from "./pages/admin.js";
import { snapshotsView } from "./pages/backups.js";
import { alarmsView } from "./pages/monitoring.js";
import { resourcesView } from "./pages/resources.js";
import { may } from "./permissions.js";
import { pictureView } from "./picture.js";
import { loadMetrics, metricsView } from "./plots.js";
import { signInView } from "./sign-in.js";
import { attempt, redraw, regionNames, state } from "./state.js";
import { language, sentence, t } from "./words.js";

const RECONNECT_MS = 1_000;
const REFRESH_MS = 2_500;
const TICK_MS = 100;
const CREATING = [
  "rds:CreateDBInstance",
  "rds:CreateDBCluster",
  "dynamodb:CreateTable",
  "elasticache:CreateReplicationGroup",
  "elasticache:CreateCacheCluster",
  "elasticache:CreateServerlessCache",
];

/** @type {Record<string, {title: string, draw: (path: string[]) => import("./dom.js").Child, load?: () => Promise<void>}>} */
const VIEWS = {
  picture: { title: t("Topology"), draw: pictureView },
  resources: { title: t("Resources"), draw: resourcesView },
  snapshots: { title: t("Snapshots"), draw: snapshotsView },
  alarms: { title: t("Alarms"), draw: alarmsView },
  events: { title: t("Events"), draw: eventsView },
  logs: { title: t("Logs"), draw: logsView, load: loadLogs },
  metrics: { title: t("Metrics"), draw: metricsView, load: loadMetrics },
  admin: { title: t("Administration"), draw: adminView },
};

/** Why this browser may see nothing. */
let locked = "";
/** Why the picture is not live. */
let offline = "";

/** The parts of the page's address. `decodeURIComponent` would throw on a mistyped one. */
function path() {
  return location.hash
    .slice(1)
    .split("/")
    .map((part) => new URLSearchParams(`part=${part}`).get("part") ?? "");
}

function viewName() {
  const [name] = path();
  return Object.hasOwn(VIEWS, name) ? name : "picture";
}

function header() {
  const link = (/** @type {string} */ name) =>
    h("a", { "href": `#${name}`, "aria-current": name === viewName() && "page" }, VIEWS[name].title);
  const other = language === "ko" ? "en" : "ko";
  const switchLanguage = () => {
    localStorage.setItem("language", other);
    location.reload();
  };
  return h(
    "header",
    { class: "top row" },
    h("h1", {}, "Quorate"),
    h("nav", { class: "grows" }, !locked && Object.keys(VIEWS).map(link)),
    !locked &&
      CREATING.map(may).includes(true) &&
      button(t("Create"), openCreate, { "class": "main", "data-key": "create" }),
    button(other === "ko" ? "KO 한국어" : "English", switchLanguage, { lang: other }),
    button(isDark() ? t("Light") : t("Dark"), () => setTheme(isDark() ? "light" : "dark")),
    !locked && button(t("Sign out"), () => attempt(() => call("close", null))),
  );
}

function isDark() {
  const chosen = localStorage.getItem("theme");
  return chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
}

/** @param {string | null} theme None follows the system. */
function setTheme(theme) {
  if (!theme) return;
  localStorage.setItem("theme", theme);
  document.documentElement.dataset.theme = theme;
  redraw();
}

state.draw = () => {
  const notice = locked ? "" : offline || state.problem;
  const dismiss = state.problem && !offline && button(t("Close"), () => attempt(async () => {}));
  const problem = h(
    "div",
    { class: notice ? "problem notice row" : "" },
    h("span", { role: "alert", class: "grows" }, notice),
    notice && dismiss,
  );
  const main = h(
    "main",
    { "data-key": locked ? "locked" : viewName(), "class": offline ? "stale" : "" },
    locked ? signInView(locked) : regionNames().length > 0 && VIEWS[viewName()].draw(path().slice(1)),
  );
  patch(/** @type {Element} */ (document.getElementById("page")), h("div", {}, header(), problem, main));
};

/** @param {import("./state.js").Part} part */
function take(part) {
  state.parts.set(part.key, part);
  state.clockAheadMs = Math.max(state.clockAheadMs, part.at - Date.now());
  observe(regionNames().map(regionView), part.at);
  redraw();
}

/** Follows the board until the session ends. */
async function follow() {
  const began = () => {
    locked = offline = "";
    state.clockAheadMs = -Infinity;
    forgetClocks();
  };
  for (;;) {
    try {
      await watch(take, began);
    } catch (error) {
      if (error instanceof Refusal && error.code === "no-session") {
        locked ||= error.message;
        state.parts.clear();
        document.querySelectorAll("dialog").forEach((dialog) => dialog.close());
        return redraw();
      }
      offline = error instanceof Refusal ? error.message : t("The connection to the gateway was lost. Reconnecting…");
      redraw();
    }
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

async function refresh() {
  if (locked || offline || document.hidden) return;
  await VIEWS[viewName()].load?.().catch((error) => (state.problem = sentence(error)));
  redraw();
}

async function start() {
  document.documentElement.lang = language;
  setTheme(localStorage.getItem("theme"));
  const ticket = new URLSearchParams(location.hash.slice(1)).get("ticket");
  if (ticket) {
    history.replaceState(null, "", "/");
    await openSession(ticket).catch((error) => (locked = sentence(error)));
  }
  // A new link in the same tab changes only the fragment.
  addEventListener("hashchange", () =>
    location.hash.startsWith("#ticket=") ? location.reload() : (redraw(), refresh()),
  );
  setInterval(refresh, REFRESH_MS);
  setInterval(() => isAnyRunning() && redraw(), TICK_MS);
  await follow();
}

await start();
