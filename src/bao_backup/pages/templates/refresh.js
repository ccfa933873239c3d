"use strict";
// A browser keeps a reload that it has scheduled, so comment out the reload that follows this script.
document.write("\x3C!--");

const REFRESH_MS = 30_000;
const RETRY_MS = 5_000;
const MAX_AGE_MS = 2 * REFRESH_MS;

const now = () => ({ wall: Date.now(), steady: performance.now() });
// The steady clock may stop while a laptop sleeps, and the wall clock may be set to anything.
const since = (then) => Math.max(performance.now() - then.steady, Math.abs(Date.now() - then.wall));
const stampOf = (page) => page.querySelector("meta[name=bao-backup-as-of]");
const policyOf = (page) => page.querySelector("meta[http-equiv=Content-Security-Policy]").content;
const element = (name, textContent) => Object.assign(document.createElement(name), { textContent });

// When the shown data was requested.
let shownAt = now();
let request = { at: shownAt, wait: REFRESH_MS, controller: new AbortController() };
let focused = null;
// The former children of each element. They return with their state, for example after a restart's notice.
const removed = new WeakMap();

function tick() {
  if (since(shownAt) > MAX_AGE_MS) showOutdated();
  if (since(request.at) >= request.wait) refresh();
}

async function refresh() {
  request.controller.abort();
  const own = (request = { at: now(), wait: REFRESH_MS, controller: new AbortController() });
  try {
    show(await fetchPage(own.controller.signal));
    shownAt = own.at;
    tick(); // the laptop may have slept since the request
  } catch (error) {
    console.warn("cannot refresh the page:", error);
    own.wait = RETRY_MS;
  }
}

// Rejects what a proxy sends in the manager's place: an error, a login or a cached page.
async function fetchPage(signal) {
  const url = location.origin + location.pathname + location.search;
  const response = await fetch(url, { signal, cache: "no-store", redirect: "error" });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const stamp = stampOf(page);
  if (!stamp) throw new Error(`the response (${response.status}) is not the manager's`);
  if (stamp.content && stamp.content === stampOf(document).content) throw new Error("the response is cached");
  return page;
}

function show(page) {
  // Another release has its own style and script.
  if (policyOf(page) !== policyOf(document)) location.reload();
  const focusIsParked = focused?.isConnected === false && document.activeElement === document.body;
  if (!focusIsParked) focused = document.activeElement;
  stampOf(document).content = stampOf(page).content;
  document.title = page.title;
  patch(document.body, page.body);
  if (focused !== document.activeElement) focused.focus({ preventScroll: true });
}

function identify(node) {
  return [node.nodeName, ...["class", "href", "data-key"].map((name) => node.getAttribute?.(name))].join();
}

// Makes `shown` equal to `wanted`. It reuses nodes, which hold typed text, selections and open sections.
function patch(shown, wanted) {
  if (shown.nodeType !== Node.ELEMENT_NODE) {
    if (shown.data !== wanted.data) shown.data = wanted.data;
    return shown;
  }
  for (const name of new Set([...shown.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (name === "open" || value === shown.getAttribute(name)) continue;
    if (value === null) shown.removeAttribute(name);
    else shown.setAttribute(name, value);
  }
  const spare = [...shown.childNodes, ...(removed.get(shown) ?? [])];
  const children = [...wanted.childNodes].map((child) => {
    const identity = identify(child);
    const index = spare.findIndex((node) => identify(node) === identity);
    return index < 0 ? child : patch(spare.splice(index, 1)[0], child);
  });
  spare.forEach((node) => node.remove());
  removed.set(shown, spare);
  children.forEach((child, index) => {
    if (shown.childNodes[index] !== child) shown.insertBefore(child, shown.childNodes[index] ?? null);
  });
  return shown;
}

// The next `patch` undoes this.
function showOutdated() {
  if (document.body.className === "outdated") return;
  document.body.className = "outdated";
  const cluster = document.querySelector(".verdict").dataset.cluster;
  const headline = cluster ? `Out of date: ${cluster}` : "Out of date";
  document.title = `${headline} · bao-backup`;
  const verdict = Object.assign(element("section"), { className: "verdict warning", role: "alert" });
  verdict.append(
    element("h1", headline),
    element("p", "This page has had no data from the manager for over a minute, so everything below is old."),
    element("p", "It keeps trying. Check that the manager is running, or reload if a proxy needs a login."),
  );
  document.querySelector(".verdict").replaceWith(verdict);
  for (const badge of document.querySelectorAll(".badge.healthy")) {
    Object.assign(badge, { className: "badge unknown", textContent: "Unknown" });
  }
}

addEventListener("DOMContentLoaded", () => {
  setInterval(tick, 1000);
  addEventListener("pageshow", tick);
  document.addEventListener("visibilitychange", tick);
});
addEventListener("focusin", ({ target }) => {
  if (target.matches("pre")) getSelection().selectAllChildren(target);
});
// By default, a click on selected text clears the selection.
addEventListener("mousedown", (event) => {
  if (!event.target.matches("pre")) return;
  event.preventDefault();
  event.target.focus();
  getSelection().selectAllChildren(event.target);
});
// A proxy's policy may admit this script, but not its requests.
addEventListener("securitypolicyviolation", ({ effectiveDirective, disposition }) => {
  if (effectiveDirective === "connect-src" && disposition === "enforce") location.reload();
});
