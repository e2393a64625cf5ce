// The server never sees the anchor of an address, so only the browser can go on to a section that has moved.
function followMovedSection() {
  const link = document.getElementById(location.hash.slice(1));
  if (link?.matches(".moved a")) location.replace(link.href);
}

// A command starts with "$ ". A trailing backslash or a here-document continues it, and all other lines are output.
const COMMAND = /^\$ ((?:.*\\\n)*(?:.*<<-? ?['"]?(\w+)[\s\S]*?\n\2$|.*))/gm;

function span(className, textContent) {
  return Object.assign(document.createElement("span"), { className, textContent });
}

function markCommands(block) {
  const text = block.textContent;
  const parts = [];
  let end = 0;
  for (const match of text.matchAll(COMMAND)) {
    parts.push(text.slice(end, match.index), span("prompt", "$ "), span("command", match[1]));
    end = match.index + match[0].length;
  }
  block.replaceChildren(...parts, text.slice(end));
}

// A phone shows the cells of a row below each other, so each of them needs the heading of its column.
function labelCells(table) {
  const headings = Array.from(table.rows[0].cells, (cell) => cell.textContent);
  for (const cell of table.querySelectorAll("tbody td")) {
    if (headings[cell.cellIndex]) cell.dataset.label = headings[cell.cellIndex];
  }
  table.classList.add("labeled");
}

document.querySelectorAll("code.language-console").forEach(markCommands);
document.querySelectorAll("main table").forEach(labelCells);

addEventListener("hashchange", followMovedSection);
followMovedSection();
