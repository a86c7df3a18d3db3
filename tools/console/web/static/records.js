// This module opens the rows of records, and shows the events of a search or of the live tail. The server renders all markup.

/** @typedef {{html: string, after?: string, skipped?: string, note?: string, done?: boolean}} ServerEvent */

// The table has room for all records that the server sends to catch up after a pause.
const maxTailRows = 2000;

/** @param {string} html */
const parse = (html) => new DOMParser().parseFromString(html, "text/html").body;

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} text */
function problem(text) {
  const notice = document.createElement("p");
  notice.className = "notice problem bad";
  notice.role = "alert";
  notice.textContent = text;
  return notice;
}

/**
 * listen calls `handle` for each server-sent event, and returns the notice for a failure. It uses fetch, because
 * EventSource hides the reason of a refusal, and would repeat a search after a lost connection.
 * @param {string | URL} url
 * @param {AbortSignal} signal
 * @param {(event: ServerEvent) => void} handle
 * @returns {Promise<Element | null>}
 */
async function listen(url, signal, handle) {
  try {
    const response = await fetch(url, { signal, cache: "no-store" });
    if (response.redirected) return problem("The session has ended. Reload the page.");
    if (!response.ok || !response.body) return parse(await response.text()).querySelector(".problem") ?? problem(`The console answers with status ${response.status}.`);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = "", chunk = await reader.read(); !chunk.done && !signal.aborted; chunk = await reader.read()) {
      const messages = (rest + chunk.value).split("\n\n");
      rest = messages.pop() ?? "";
      for (const message of messages) {
        /** @type {ServerEvent} */
        const event = JSON.parse(message.slice("data: ".length));
        handle(event);
        if (event.done) return null;
      }
    }
  } catch {
    // The stream has ended early, as in the case without an exception.
  }
  return signal.aborted ? null : problem("The connection to the console was lost.");
}

/**
 * detailsOf returns the row below an opened row.
 * @param {Element} row
 */
const detailsOf = (row) => (row.nextElementSibling?.matches(".opened") ? row.nextElementSibling : null);

/**
 * load shows the details from the page of a record in a cell.
 * @param {Element} cell
 * @param {string} url
 */
async function load(cell, url) {
  try {
    const page = parse(await (await fetch(url)).text());
    cell.replaceChildren(page.querySelector(".record-details, .problem") ?? problem("The session has ended. Reload the page."));
  } catch {
    cell.replaceChildren(problem("The console does not answer."));
  }
}

/** @param {HTMLTableRowElement} row */
function toggle(row) {
  const shown = detailsOf(row);
  row.querySelector("button")?.setAttribute("aria-expanded", String(!shown));
  if (shown) return shown.remove();
  const details = document.createElement("tr");
  const cell = details.insertCell();
  details.className = "opened";
  cell.colSpan = row.cells.length;
  cell.textContent = "Loading…";
  row.after(details);
  load(cell, row.querySelector("a")?.href ?? "");
}

document.addEventListener("click", async (event) => {
  if (!(event.target instanceof Element)) return;
  const link = event.target.closest("a");
  const cell = event.target.closest(".opened > td");
  const row = event.target.closest("tr.record");
  if (link?.matches(".formats a") && cell) {
    event.preventDefault();
    await load(cell, link.href);
    /** @type {HTMLElement | null} */ (cell.querySelector(".formats [aria-current]"))?.focus();
  } else if (row instanceof HTMLTableRowElement && !link && (event.target.matches("button") || getSelection()?.isCollapsed)) {
    toggle(row);
  }
});

// Empty fields would only make the address longer.
document.querySelector(".record-form")?.addEventListener("formdata", (event) => {
  const { formData } = /** @type {FormDataEvent} */ (event);
  for (const [name, value] of [...formData]) if (value === "") formData.delete(name);
});

/** @param {HTMLElement} root */
async function search(root) {
  const [result, stop, status] = [byId("search-result"), byId("search-stop"), byId("search-progress")];
  const bar = /** @type {HTMLProgressElement} */ (root.querySelector("progress"));
  const request = new AbortController();
  stop.addEventListener("click", () => request.abort());
  addEventListener("pagehide", () => request.abort());
  const failure = await listen(root.dataset.events ?? "", request.signal, ({ html }) => {
    const fresh = parse(html);
    const progress = /** @type {HTMLElement} */ (fresh.querySelector("[data-percent]"));
    bar.value = Number(progress.dataset.percent);
    status.textContent = progress.textContent;
    progress.remove();
    const focused = document.activeElement;
    for (const row of fresh.querySelectorAll("tr.record")) {
      const old = document.getElementById(row.id); // it may be open
      const details = old && detailsOf(old);
      if (old) row.replaceWith(old, ...(details ? [details] : []));
    }
    result.replaceChildren(...fresh.childNodes);
    if (focused instanceof HTMLElement) focused.focus({ preventScroll: true });
  });
  if (failure) result.prepend(failure);
  if (bar.position < 0) [bar.value, status.textContent] = [0, "Nothing was searched."];
  for (const part of result.querySelectorAll("[data-stopped]")) part.removeAttribute("hidden");
  result.removeAttribute("aria-busy");
  stop.hidden = true;
  status.role = "status";
  root.dataset.state = failure ? "failed" : request.signal.aborted ? "stopped" : "done";
}

/** @param {HTMLElement} root */
function tail(root) {
  const [button, badge, problems] = [byId("tail-pause"), byId("tail-state"), byId("tail-problem")];
  const body = /** @type {HTMLTableSectionElement} */ (root.querySelector("tbody"));
  const url = new URL(root.dataset.events ?? "", location.href);
  let paused = false;
  /** @type {AbortController | null} */
  let request = null;

  /** @param {"Connecting" | "Live" | "Paused"} state */
  function show(state) {
    if (root.dataset.state === state.toLowerCase()) return;
    root.dataset.state = state.toLowerCase();
    badge.textContent = state;
    badge.className = state === "Live" ? "badge good" : "badge plain";
  }

  /** @param {ServerEvent} event */
  function append(event) {
    const fresh = parse(event.html);
    const notice = fresh.querySelector(".problem");
    show("Live");
    url.searchParams.set("after", event.after ?? "");
    url.searchParams.set("skipped", event.skipped ?? "");
    byId("tail-skipped").textContent = event.note ?? "";
    if (problems.textContent !== (notice?.textContent ?? "")) problems.replaceChildren(...(notice ? [notice] : []));
    body.prepend(...fresh.querySelectorAll("tr.record"));
    for (const row of [...body.querySelectorAll("tr.record")].slice(maxTailRows)) {
      detailsOf(row)?.remove();
      row.remove();
    }
    byId("tail-empty").hidden = body.rows.length > 0;
  }

  // A hidden tab gives its connection back, because a browser has only six for each host.
  async function update() {
    button.textContent = paused ? "Resume" : "Pause";
    request?.abort();
    if (paused || document.hidden) return show("Paused");
    show("Connecting");
    const { signal } = (request = new AbortController());
    const failure = await listen(url, signal, append);
    if (signal.aborted) return;
    if (failure) problems.replaceChildren(failure);
    pause(true);
  }

  /** @param {boolean} wanted */
  function pause(wanted) {
    paused = wanted;
    update();
  }

  button.addEventListener("click", () => pause(!paused));
  body.addEventListener("click", () => pause(true)); // new rows would push the opened one away
  document.addEventListener("visibilitychange", update);
  update();
}

if (document.getElementById("search")) search(byId("search"));
if (document.getElementById("tail")) tail(byId("tail"));
