// The server renders every page. This module reloads parts of a page, and has the few buttons that need no server.

/** @type {WeakMap<HTMLElement, {timer?: number, request?: AbortController, html?: string}>} */
const regions = new WeakMap();

// The region at the top of a page names the brokers that do not answer.
const causes = document.getElementById("causes");
const live = 'div.region[data-every]:not([data-every="0"], #causes)';

// reloadLive keeps a page from showing states that contradict its top.
function reloadLive() {
  document.querySelectorAll(live).forEach((region) => region instanceof HTMLElement && reload(region, true));
}

/**
 * reload replaces the content of a region. It cancels the region's earlier request.
 * @param {HTMLElement} region
 * @param {boolean} byTimer
 */
async function reload(region, byTimer) {
  const state = regions.get(region) ?? {};
  regions.set(region, state);
  clearTimeout(state.timer);
  state.request?.abort();
  if (byTimer && (document.hidden || isInUse(region))) return schedule(region, 0);
  const request = (state.request = new AbortController());
  const began = performance.now();
  try {
    const fragment = region.dataset.load ?? region.dataset.reload;
    const response = await fetch(fragment ?? location.href, { signal: request.signal });
    if (response.redirected) return location.reload(); // the login has ended
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = fragment && response.ok ? page.body : page.getElementById(region.id);
    region.dataset.every = fresh?.dataset.every ?? region.dataset.every;
    const content = fresh ?? page.querySelector(".problem");
    if (!content) throw new Error(response.statusText);
    if (content.innerHTML !== state.html && !(byTimer && isInUse(region))) {
      if (region === causes && content.textContent !== region.textContent) reloadLive();
      state.html = content.innerHTML;
      replace(region, fresh ? [...fresh.childNodes] : [content]);
    }
    showOffline(false);
  } catch {
    if (request.signal.aborted) return;
    showOffline(true);
  }
  schedule(region, performance.now() - began);
}

/**
 * schedule plans the next reload. A slow region waits longer, so that an open page cannot keep a cluster busy.
 * @param {HTMLElement} region
 * @param {number} tookMs
 */
function schedule(region, tookMs) {
  const every = Number(region.dataset.every);
  const state = regions.get(region) ?? {};
  regions.set(region, state);
  if (every > 0 && region.isConnected) state.timer = setTimeout(() => reload(region, true), Math.max(every, 10 * tookMs));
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
    if (region.dataset.load) reload(region, false);
    else schedule(region, 0);
  }
}

/** @param {boolean} offline */
function showOffline(offline) {
  document.getElementById("offline")?.toggleAttribute("hidden", !offline);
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
if (causes && document.querySelector(`${live}, #tail`)) causes.dataset.every = "2000";
start(document);
// A broker may learn of a change a moment after the action has ended.
if (new URL(location.href).searchParams.has("done")) {
  setTimeout(() => document.querySelectorAll("div.region[id][data-every]").forEach((region) => region instanceof HTMLElement && reload(region, true)), 1000);
}
