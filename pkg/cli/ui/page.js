"use strict";

const filter = document.getElementById("filter");

// withAdvertised returns a set of name and, if that is a node, the addresses that it advertises by BGP.
function withAdvertised(name) {
  const routes = Array.from(document.querySelectorAll(".routes"), (element) => element.dataset);
  const own = routes.filter(({ nodes }) => nodes.split(" ").includes(name));
  return new Set([name, ...own.flatMap(({ addresses }) => addresses.split(" "))]);
}

// The states without their additions after a comma, such as "served" and "not served".
const states = filter.dataset.states.split(";").filter((label) => label && !label.includes(","));

const notProbed = "not probed";

// A term is "not probed", a whole state, which may have two words, or else one word.
const term = new RegExp(`(${[notProbed, ...states].join("|")})(?=,? |,?$)|[^ ,]+`, "g");

// applyFilter shows the Services that match every term. A term that is the whole name of a node, or
// a whole address, matches only that: n1 does not find n10. A state matches only itself: "served"
// finds neither "not served" nor a Service named reserved.
function applyFilter() {
  const namesIn = (element) => Array.from(element.querySelectorAll(".name"), (name) => name.textContent);
  const names = new Set(namesIn(document));
  const words = filter.value.toLowerCase().replace(/\s+/g, " ").match(term) ?? [];
  const tests = words.map((word) => {
    if (word === notProbed) {
      return (row) => row.querySelector(".not-probed") !== null;
    }
    if (states.includes(word) && !names.has(word)) {
      return ({ dataset }) => dataset.state.startsWith(word);
    }
    if (!names.has(word)) {
      return (row) => row.textContent.toLowerCase().includes(word);
    }
    const wanted = withAdvertised(word);
    return (row) => namesIn(row).some((name) => wanted.has(name));
  });
  const rows = document.querySelectorAll("#services tbody tr");
  let shown = 0;
  for (const row of rows) {
    row.hidden = !tests.every((matches) => matches(row));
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
// keeps the selection, the focus and the scroll position. An element with a data-key is moved instead
// of replaced if its other attributes change.
function update(current, next) {
  if (current.nodeValue !== next.nodeValue) {
    current.nodeValue = next.nodeValue;
  }
  const wanted = childrenOf(next);
  const wantedKeys = new Set(wanted.map(keyOf));
  const unmatched = [];
  const removed = new Map();
  for (const child of childrenOf(current)) {
    if (wantedKeys.has(keyOf(child))) {
      unmatched.push(child);
    } else {
      child.remove();
      removed.set(child.dataset?.key, child);
    }
  }
  for (const child of wanted) {
    if (unmatched.length && keyOf(unmatched[0]) === keyOf(child)) {
      update(unmatched.shift(), child);
    } else {
      current.insertBefore(reuse(removed, child), unmatched[0] ?? null);
    }
  }
  unmatched.forEach((child) => child.remove());
}

// reuse takes the element with the data-key of next out of removed, and returns it with the
// attributes and content of next. It returns next if there is no such element.
function reuse(removed, next) {
  const key = next.dataset?.key;
  const element = key && removed.get(key);
  if (!element) {
    return next;
  }
  removed.delete(key);
  for (const { name, value } of next.attributes) {
    element.setAttribute(name, value);
  }
  update(element, next);
  return element;
}

// keepingSelection calls change, and restores the selection if the selected element was moved.
function keepingSelection(change) {
  const selection = getSelection();
  const { isCollapsed, anchorNode, anchorOffset, focusNode, focusOffset } = selection;
  change();
  const isLost = !isCollapsed && selection.isCollapsed;
  const exists = (node, offset) => node.isConnected && offset <= (node.length ?? node.childNodes.length);
  if (isLost && exists(anchorNode, anchorOffset) && exists(focusNode, focusOffset)) {
    selection.setBaseAndExtent(anchorNode, anchorOffset, focusNode, focusOffset);
  }
}

// markStale keeps an old page from showing that everything is served. A page that has never shown
// the cluster has nothing that could be out of date, so only its error changes.
function markStale(reason) {
  document.getElementById("error").textContent = reason;
  if (document.body.className === "unread") {
    return;
  }
  const headline = document.querySelector("h1");
  headline.className = "bad";
  headline.textContent = "This page is out of date";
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
  keepingSelection(() => {
    for (const part of next.querySelectorAll(".live")) {
      update(document.getElementById(part.id), part);
    }
  });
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
