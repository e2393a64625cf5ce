// The server never sees the anchor of an address, so only the browser can go on to a section that has moved.
function followMovedSection() {
  const link = document.getElementById(location.hash.slice(1));
  if (link?.matches(".moved a")) location.replace(link.href);
}

addEventListener("hashchange", followMovedSection);
followMovedSection();
