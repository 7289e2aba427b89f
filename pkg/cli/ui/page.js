"use strict";

const filter = document.getElementById("filter");

// applyFilter shows the Services that match every word. A word that is the whole name of a node,
// or a whole address, matches only that: n1 does not find n10.
function applyFilter() {
  const namesIn = (element) => Array.from(element.querySelectorAll(".name"), (name) => name.textContent);
  const names = new Set(namesIn(document));
  const words = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
  const rows = document.querySelectorAll("#services tbody tr");
  let shown = 0;
  for (const row of rows) {
    const text = row.textContent.toLowerCase();
    row.hidden = !words.every((word) => (names.has(word) ? namesIn(row).includes(word) : text.includes(word)));
    shown += row.hidden ? 0 : 1;
  }
  document.getElementById("matches").textContent = words.length ? `${shown} of ${rows.length}` : "";
}

// The filter is kept in the URL, so it can be bookmarked, and a link can set it.
function readFilter() {
  filter.value = new URLSearchParams(location.hash.slice(1)).get("q") ?? "";
  applyFilter();
}

filter.addEventListener("input", () => {
  applyFilter();
  history.replaceState(null, "", "#" + new URLSearchParams({ q: filter.value }));
});
addEventListener("hashchange", () => {
  readFilter();
  filter.focus();
});
filter.hidden = false;
readFilter();

// keyOf identifies a node from one refresh to the next, by its name and attributes. The filter sets
// hidden, and the user sets open.
function keyOf(node) {
  const attributes = Array.from(node.attributes ?? []).filter(({ name }) => name !== "hidden" && name !== "open");
  return [node.nodeName, ...attributes.map(({ value }) => value)].join(" ");
}

// childrenOf omits the line breaks between tags, which would all have the same key.
function childrenOf(node) {
  return Array.from(node.childNodes).filter((child) => child.nodeValue !== "\n");
}

// update gives current the content of next. It leaves unchanged nodes in place, so the browser
// keeps the selection, the focus and the scroll position.
function update(current, next) {
  if (current.nodeValue !== next.nodeValue) {
    current.nodeValue = next.nodeValue;
  }
  const wanted = childrenOf(next);
  const wantedKeys = new Set(wanted.map(keyOf));
  const unmatched = [];
  for (const child of childrenOf(current)) {
    if (wantedKeys.has(keyOf(child))) {
      unmatched.push(child);
    } else {
      child.remove();
    }
  }
  for (const child of wanted) {
    if (unmatched.length && keyOf(unmatched[0]) === keyOf(child)) {
      update(unmatched.shift(), child);
    } else {
      current.insertBefore(child, unmatched[0] ?? null);
    }
  }
  unmatched.forEach((child) => child.remove());
}

// markStale keeps an old page from showing that everything is served.
function markStale(reason) {
  const headline = document.querySelector("h1");
  headline.className = "bad";
  headline.textContent = "This page is out of date";
  document.getElementById("error").textContent = reason;
  document.title = document.title.replace(/^.*? - /, "Out of date - ");
  document.body.className = "stale";
}

const staleSeconds = 30;
let staleTimer;

// restartStaleTimer marks the page as stale unless there is another answer within staleSeconds.
function restartStaleTimer() {
  clearTimeout(staleTimer);
  const reason = `There has been no answer for over ${staleSeconds} seconds. The API server may be slow or down. This page keeps trying.`;
  staleTimer = setTimeout(() => markStale(reason), staleSeconds * 1000);
}

// load returns the current page, or null if the ui command does not send it. The timeout ends a
// request on a dead connection. It is long, because a slow answer is better than none.
async function load() {
  try {
    const response = await fetch("/", { signal: AbortSignal.timeout(5 * 60 * 1000) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    return page.getElementById("summary") ? page : null;
  } catch {
    return null;
  }
}

// refresh updates the page in place. A reload would interrupt typing and scrolling.
async function refresh() {
  const next = await load();
  const error = next ? next.getElementById("error").textContent : "kubectl baremetal ui does not respond. Check that it still runs. This page keeps trying.";
  if (error) {
    clearTimeout(staleTimer);
    markStale(error);
    return;
  }
  restartStaleTimer();
  document.title = next.title;
  document.body.className = "";
  for (const part of next.querySelectorAll(".live")) {
    update(document.getElementById(part.id), part);
  }
  applyFilter();
}

const refreshSeconds = Number(document.body.dataset.refresh);

function scheduleRefresh() {
  setTimeout(() => refresh().finally(scheduleRefresh), refreshSeconds * 1000);
}

if (refreshSeconds) {
  restartStaleTimer();
  scheduleRefresh();
}
