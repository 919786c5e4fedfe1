// Texts and numbers in the user's language. An English text is the key of its translation.

import { KOREAN } from "./korean.js";

export const language = (localStorage.getItem("language") ?? navigator.language).startsWith("ko") ? "ko" : "en";

/**
 * @param {string} text
 * @param {Record<string, string | number>} values These fill `{name}` in the text.
 */
export function t(text, values = {}) {
  const translated = language === "ko" ? (KOREAN[text] ?? text) : text;
  return translated.replace(/\{(\w+)\}/g, (_, name) => String(values[name]));
}

/** @param {unknown} error */
export function sentence(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * @param {number} value
 * @param {number} digits
 */
export function number(value, digits = 0) {
  return value.toLocaleString(language, { maximumFractionDigits: digits });
}

/** @param {number} count */
export function bytes(count) {
  const step = Math.min(4, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${number(count / 1024 ** step, step ? 1 : 0)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

/** @param {number} unixMs */
export function timeOfDay(unixMs) {
  return new Date(unixMs).toLocaleTimeString(language, { hourCycle: "h23" });
}

/**
 * A role or a state as the region names it.
 * @param {string} name
 */
export function term(name) {
  /** @type {Record<string, string>} */
  const terms = {
    primary: t("primary"),
    standby: t("standby"),
    replica: t("replica"),
    writer: t("writer"),
    reader: t("reader"),
    leader: t("leader"),
    follower: t("follower"),
    node: t("node"),
    running: t("running"),
    paused: t("paused"),
    down: t("down"),
    starting: t("starting"),
    building: t("copying"),
    mounting: t("starting"),
    leading: t("running"),
    following: t("running"),
    writing: t("running"),
    reading: t("running"),
    sound: t("healthy"),
    filling: t("filling"),
    repairing: t("repairing"),
    away: t("unreachable"),
  };
  return terms[name] ?? name;
}
