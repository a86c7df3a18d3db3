// The server renders every page. This module reloads parts of a page, and has the few buttons that need no server.

/**
 * @typedef {object} RegionState
 * @property {string} html what the server has sent for the shown content
 * @property {number} currentAt when the shown content was last known to be current. Unlike performance.now, Date.now counts a laptop's sleep
 * @property {number} dueAt when the next reload begins
 * @property {string} reason why the shown content is known to be outdated, or ""
 * @property {AbortController} [request] the reload in progress
 */

/** @type {WeakMap<HTMLElement, RegionState>} */
const regions = new WeakMap();

const tickMs = 250;
// A reload may be late by its interval, and at least by graceMs, before its region counts as outdated.
const graceMs = 5000;
// requestLimitMs ends a request on a dead connection. The slowest region, doctor's findings, answers within two minutes.
const requestLimitMs = 150_000;

const reasons = {
  inUse: "paused while it has a selection or the focus",
  failed: "the console does not answer",
  pending: "waiting for an update",
};

// The region at the top of a page names the brokers that do not answer, and the running jobs.
const causes = document.getElementById("causes");
let causesText = causes?.textContent ?? null;

const allRegions = () => [...document.querySelectorAll("div.region")].filter((e) => e instanceof HTMLElement);
const liveRegions = () => allRegions().filter((region) => intervalOf(region) > 0);

/** @param {HTMLElement} region */
const intervalOf = (region) => Number(region.dataset.every ?? 0);

/** @param {HTMLElement} region */
function stateOf(region) {
  const state = regions.get(region) ?? { html: region.innerHTML, currentAt: Date.now(), dueAt: Date.now() + intervalOf(region), reason: "" };
  regions.set(region, state);
  return state;
}

/** @param {HTMLElement} region */
const isLate = (region) => Date.now() - stateOf(region).currentAt > intervalOf(region) + Math.max(intervalOf(region), graceMs);

// tick begins the reloads that are due. A hidden tab loads nothing.
function tick() {
  if (document.hidden) return;
  for (const region of liveRegions()) {
    const state = stateOf(region);
    const isReleased = state.reason === reasons.inUse && !isInUse(region);
    if (!state.request && (Date.now() >= state.dueAt || isReleased)) reload(region, true);
  }
  markOutdated();
}

// markOutdated labels each region that is not current, and the styles remove its green. While the top of the page is
// not current, an outage may have begun, so no region is.
function markOutdated() {
  const live = liveRegions();
  const isOffline = allRegions().some((region) => stateOf(region).reason === reasons.failed);
  const isBlind = live.some((region) => region === causes && isLate(region) && stateOf(region).reason !== reasons.inUse);
  document.getElementById("offline")?.toggleAttribute("hidden", !isOffline);
  for (const region of live) {
    const state = stateOf(region);
    const reason = isOffline ? reasons.failed : state.reason || (isBlind || isLate(region) ? reasons.pending : "");
    const time = new Date(state.currentAt).toISOString().slice(11, 19);
    if (reason && !region.hasAttribute("aria-busy")) region.dataset.outdated = `As of ${time}Z: ${reason}`;
    else delete region.dataset.outdated;
  }
}

/**
 * followCauses keeps a page from showing states that contradict its top, or that precede an outage of the console.
 * @param {string | null} text
 * @param {boolean} wasOffline
 */
function followCauses(text, wasOffline) {
  if (text === causesText && !wasOffline) return;
  causesText = text;
  for (const region of liveRegions().filter((e) => e !== causes)) {
    stateOf(region).reason = reasons.pending;
    reload(region, true);
  }
}

/**
 * reload replaces the content of a region. It cancels the region's earlier request.
 * @param {HTMLElement} region
 * @param {boolean} byTimer
 */
async function reload(region, byTimer) {
  const state = stateOf(region);
  state.request?.abort();
  const request = (state.request = new AbortController());
  const began = performance.now();
  try {
    const fragment = region.dataset.load ?? region.dataset.reload;
    const signal = AbortSignal.any([request.signal, AbortSignal.timeout(requestLimitMs)]);
    const response = await fetch(fragment ?? location.href, { signal });
    if (response.redirected) return location.reload(); // the login has ended
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = fragment && response.ok ? page.body : page.getElementById(region.id);
    const content = fresh ?? page.querySelector(".problem");
    if (!content) throw new Error(response.statusText);
    region.dataset.every = fresh?.dataset.every ?? region.dataset.every;
    if (region === causes) followCauses(content.textContent, state.reason === reasons.failed);
    // The last content of a region, such as the result of a job, does not wait, because no reload follows it.
    const mayWait = byTimer && intervalOf(region) > 0;
    if (content.innerHTML !== state.html && mayWait && isInUse(region)) state.reason = reasons.inUse;
    else show(region, content.innerHTML, fresh ? [...fresh.childNodes] : [content]);
  } catch {
    if (request.signal.aborted) return;
    state.reason = reasons.failed;
  }
  state.dueAt = Date.now() + pauseAfter(region, performance.now() - began);
  state.request = undefined;
  markOutdated();
}

/**
 * pauseAfter returns the time until the next reload. A slow region waits longer, so that an open page cannot keep a
 * cluster busy. The server itself limits the checks for the top of the page.
 * @param {HTMLElement} region
 * @param {number} tookMs
 */
function pauseAfter(region, tookMs) {
  if (stateOf(region).reason === reasons.failed) return Math.min(intervalOf(region), graceMs);
  return region === causes ? intervalOf(region) : Math.max(intervalOf(region), 10 * tookMs);
}

/**
 * show makes a region current.
 * @param {HTMLElement} region
 * @param {string} html
 * @param {Node[]} nodes
 */
function show(region, html, nodes) {
  const state = stateOf(region);
  if (html !== state.html) replace(region, nodes);
  Object.assign(state, { html, currentAt: Date.now(), reason: "" });
  delete region.dataset.outdated;
}

/**
 * isInUse reports whether the user has selected text in the region, or moves through it with the keyboard.
 * @param {HTMLElement} region
 */
function isInUse(region) {
  const selection = getSelection();
  return Boolean(region.querySelector(":focus-visible") || (selection && !selection.isCollapsed && region.contains(selection.anchorNode)));
}

/**
 * replace keeps the scroll positions of tables, and which details are open.
 * @param {HTMLElement} region
 * @param {Node[]} nodes
 */
function replace(region, nodes) {
  const scrolled = [...region.querySelectorAll(".scroll")].map((e) => e.scrollLeft);
  const open = [...region.querySelectorAll("details")].map((e) => e.open);
  region.replaceChildren(...nodes);
  region.removeAttribute("aria-busy");
  region.querySelectorAll(".scroll").forEach((e, i) => (e.scrollLeft = scrolled[i] ?? 0));
  region.querySelectorAll("details").forEach((e, i) => (e.open = open[i] ?? e.open));
  region.querySelectorAll(".output").forEach((e) => (e.scrollTop = e.scrollHeight));
  start(region);
}

/** @param {ParentNode} root */
function start(root) {
  for (const region of root.querySelectorAll("div.region")) {
    if (!(region instanceof HTMLElement)) continue;
    stateOf(region);
    if (region.dataset.load) reload(region, false);
  }
}

/** @param {HTMLElement} button */
async function copy(button) {
  const text = button.previousElementSibling;
  if (!text) return;
  try {
    await navigator.clipboard.writeText(text.textContent ?? "");
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = "Copy"), 1500);
  } catch {
    getSelection()?.selectAllChildren(text); // a page without TLS has no clipboard
  }
}

function switchTheme() {
  const root = document.documentElement;
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
}

let filterTimer = 0;

/** @param {Event} event */
function filter(event) {
  const form = event.target instanceof Element ? event.target.closest("form[data-filter]") : null;
  if (!(form instanceof HTMLFormElement)) return;
  event.preventDefault();
  clearTimeout(filterTimer);
  filterTimer = setTimeout(() => {
    const url = new URL(location.href);
    const words = String(new FormData(form).get("q"));
    for (const name of ["q", "page", "done"]) url.searchParams.delete(name);
    if (words) url.searchParams.set("q", words);
    history.replaceState(null, "", url);
    const region = document.getElementById(form.dataset.filter ?? "");
    if (region) reload(region, false);
  }, 150);
}

document.addEventListener("input", filter);
document.addEventListener("submit", filter);
document.addEventListener("click", ({ target }) => {
  if (!(target instanceof HTMLElement)) return;
  if (target.matches("[data-copy]")) copy(target);
  if (target.matches("[data-theme-switch]")) switchTheme();
});
document.addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  const typing = event.target instanceof Element && event.target.matches("input, textarea, select");
  if (event.key !== "/" || typing || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
// A browser cannot go back to the response to a form, unless its entry in the history is replaced. The entry of a
// confirmed preview becomes the page of its job.
history.replaceState(null, "", location.href);
document.addEventListener("submit", ({ target }) => {
  if (target instanceof HTMLFormElement && target.matches(".preview")) history.replaceState(null, "", target.action);
});
if (causes && (causesText || liveRegions().length > 0 || document.getElementById("tail"))) causes.dataset.every = "2000";
start(document);
setInterval(tick, tickMs);
document.addEventListener("visibilitychange", tick);
// A broker may learn of a change a moment after the action has ended.
if (new URL(location.href).searchParams.has("done")) {
  setTimeout(() => document.querySelectorAll("div.region[id][data-every]").forEach((region) => region instanceof HTMLElement && reload(region, true)), 1000);
}
