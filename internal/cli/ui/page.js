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

// refresh replaces the parts that have changed. A reload would interrupt typing and scrolling.
async function refresh() {
  const response = await fetch("/", { signal: AbortSignal.timeout(60000) });
  if (!response.ok) {
    throw new Error(await response.text());
  }
  const next = new DOMParser().parseFromString(await response.text(), "text/html");
  document.title = next.title;
  document.body.className = "";
  for (const part of next.querySelectorAll(".live")) {
    const current = document.getElementById(part.id);
    if (current.innerHTML !== part.innerHTML) {
      current.replaceChildren(...part.childNodes);
    }
  }
  applyFilter();
}

// markStale keeps an old page from saying that everything is served.
function markStale(error) {
  const headline = document.querySelector("h1");
  headline.className = "bad";
  headline.textContent = "This page is out of date: " + error.message;
  document.title = "Out of date - ccm-baremetal";
  document.body.className = "stale";
}

function scheduleRefresh() {
  const seconds = Number(document.body.dataset.refresh);
  if (seconds) {
    setTimeout(() => refresh().catch(markStale).finally(scheduleRefresh), seconds * 1000);
  }
}
scheduleRefresh();
