// Applies the server's updates. Each is the new content of <main>; only what differs is changed, so that focus, scroll
// positions and typed text stay.
"use strict";

const main = document.querySelector("main");
const offline = document.getElementById("offline");
let stream;
// The address whose first update is under way. Input during that time waits for it.
let loading;

function morphChildren(old, fresh) {
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const match = child.id ? [...old.children].find((other) => other.id === child.id) : next?.id ? null : next;
    if (match?.nodeName !== child.nodeName) {
      old.insertBefore(child, next);
      continue;
    }
    while (next && next !== match) next = drop(next);
    if (!next) old.append(match);
    morph(match, child);
    next = match.nextSibling;
  }
  while (next) next = drop(next);
}

function drop(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const { name } of [...old.attributes]) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  if (old.type === "range") old.value = new URLSearchParams(location.search).get(old.name) ?? fresh.getAttribute("value");
  if (old.type === "search" && old !== document.activeElement) old.value = fresh.value;
  morphChildren(old, fresh);
}

function listen() {
  stream?.close();
  loading = undefined;
  // Browsers allow only a few connections to one server, so hidden tabs give theirs up.
  if (document.hidden) return;
  loading = location.href;
  stream = new EventSource(location.href);
  stream.onmessage = ({ data }) => {
    const fresh = document.createElement("template");
    fresh.innerHTML = data;
    const focused = document.activeElement.id;
    morphChildren(main, fresh.content);
    // A link that has moved to another row takes the focus along.
    document.getElementById(focused)?.focus({ preventScroll: true });
    offline.hidden = true;
    if (loading && loading !== location.href) listen();
    else loading = undefined;
  };
  stream.onerror = () => {
    loading = undefined;
    offline.hidden = false;
  };
}

function show(query) {
  history.replaceState(null, "", query);
  if (!loading) listen();
}

// Filters, selections and the slider change the query of the address.
addEventListener("input", ({ target }) => {
  if (target.form?.method !== "get") return;
  const query = new URLSearchParams(location.search);
  query.set(target.name, target.value);
  show(`?${query}`);
});

addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='?']");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  show(link.getAttribute("href"));
});

addEventListener("submit", (event) => {
  const question = event.submitter?.dataset.confirm;
  if (event.target.method === "get" || (question && !confirm(question))) event.preventDefault();
});

document.addEventListener("visibilitychange", () => main.hasAttribute("data-live") && listen());
if (main.hasAttribute("data-live")) listen();
