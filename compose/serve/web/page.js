// Optional comforts: local time, copy buttons, and pages that update themselves. Every page works without them.
"use strict";

const UPDATE_MILLISECONDS = 15000;

function showLocalTimes(root) {
  const today = new Date().toDateString();
  for (const element of root.querySelectorAll("time[data-at]")) {
    const time = new Date(element.dataset.at * 1000);
    element.title = element.textContent;
    const date = time.toDateString() === today ? "" : `${time.toLocaleDateString()} `;
    element.textContent = date + time.toLocaleTimeString([], { hourCycle: "h23" });
  }
  for (const element of root.querySelectorAll(".utc")) element.remove();
}

function addCopyButtons(root) {
  for (const command of root.querySelectorAll("pre.command")) {
    const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Copy" });
    button.className = "copy";
    button.addEventListener("click", () => {
      // Over plain HTTP, a browser has no `navigator.clipboard`.
      getSelection().selectAllChildren(command);
      button.textContent = document.execCommand("copy") ? "Copied" : "Selected";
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
  showLocalTimes(document);
  addCopyButtons(document);
  document.getElementById("how-to-update").textContent = "This page updates itself.";
}

improve();
setInterval(update, UPDATE_MILLISECONDS);
document.addEventListener("visibilitychange", update);
