// Optional comforts: local time, copy buttons, and pages that update themselves. Every page works without them.
"use strict";

const UPDATE_MILLISECONDS = 15000;
// Sentences are stored with their times in UTC. A task's events begin with a time that has no zone.
const IN_SENTENCE = /\b(?:(\d{4}-\d\d-\d\d) )?(\d\d:\d\d)(:\d\d)? UTC\b/g;
const OF_EVENT = /^  (?:(\d{4}-\d\d-\d\d) )?(\d\d:\d\d)(:\d\d)(?=  )/gm;
const VERBATIM = "code, pre:not(.changed, .events)";

function localTime(time, hasSeconds) {
  const isToday = time.toDateString() === new Date().toDateString();
  const date = isToday ? "" : `${time.toLocaleDateString("en", { month: "short", day: "numeric" })}, `;
  return date + time.toTimeString().slice(0, hasSeconds ? 8 : 5);
}

// A time without a date gets no date. It takes the zone's offset from the time that its part of the page is about.
function withLocalTimes(text, pattern, element) {
  const around = new Date(element.closest("[data-around]").dataset.around * 1000);
  return text.replace(pattern, (found, date, minute, second) => {
    const time = new Date(`${date ?? around.toISOString().slice(0, 10)}T${minute}${second ?? ":00"}Z`);
    if (Number.isNaN(time.getTime())) return found;
    const indent = found.match(/^ */)[0];
    return indent + (date ? localTime(time, second) : time.toTimeString().slice(0, second ? 8 : 5));
  });
}

function showLocalTimes() {
  for (const element of document.querySelectorAll("time[data-at]")) {
    element.textContent = localTime(new Date(element.dataset.at * 1000), true);
  }
  const main = document.querySelector("main");
  const texts = document.createTreeWalker(main, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode;
    const element = text.parentElement;
    if (element.closest(VERBATIM)) continue;
    text.data = withLocalTimes(text.data, element.matches(".events") ? OF_EVENT : IN_SENTENCE, element);
  }
  for (const bar of main.querySelectorAll(".strip [title]")) bar.title = withLocalTimes(bar.title, IN_SENTENCE, bar);
  document.getElementById("zone").textContent = Intl.DateTimeFormat().resolvedOptions().timeZone;
}

function addCopyButtons(root) {
  for (const command of root.querySelectorAll("pre.command")) {
    const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Copy" });
    button.className = "copy";
    button.addEventListener("click", () => {
      // Over plain HTTP, a browser has no `navigator.clipboard`.
      getSelection().selectAllChildren(command);
      const isCopied = document.execCommand("copy");
      button.textContent = isCopied ? "Copied" : "Selected";
      if (isCopied) getSelection().removeAllRanges();
    });
    command.after(button);
  }
}

function isInUse() {
  const isTyping = document.activeElement.matches("input, select");
  const hasText = [...document.querySelectorAll("input:not([hidden], [type=hidden])")].some(
    (input) => input.value !== input.defaultValue,
  );
  return isTyping || hasText || !getSelection().isCollapsed;
}

async function update() {
  if (isInUse()) document.getElementById("how-to-update").textContent = "Updates are paused while you type or select.";
  if (document.hidden || isInUse()) return;
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(UPDATE_MILLISECONDS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!page.querySelector("footer[data-updates]")) throw new Error("not a page of Outrider");
    if (isInUse()) return;
    for (const folded of document.querySelectorAll("details[id]")) page.getElementById(folded.id)?.toggleAttribute("open", folded.open);
    document.title = page.title;
    document.body.replaceWith(page.body);
    improve();
  } catch {
    const warning = { hidden: false, textContent: "Outrider does not answer, so this page is outdated." };
    Object.assign(document.getElementById("outdated"), warning);
  }
}

function improve() {
  showLocalTimes();
  addCopyButtons(document);
  document.getElementById("how-to-update").textContent = "This page updates itself.";
}

improve();
setInterval(update, UPDATE_MILLISECONDS);
document.addEventListener("visibilitychange", update);
