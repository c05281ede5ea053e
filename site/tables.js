// Labels the cells in the tables of settings, which manual.css shows as lists on a phone.
for (const table of document.querySelectorAll("main table")) {
  const titles = Array.from(table.querySelectorAll("th"), (cell) => cell.textContent);
  const hasSettings = titles.length > 2 && /^(setting|key)\b/.test(titles[0]);
  if (!hasSettings) continue;
  table.classList.add("settings");
  for (const cell of table.querySelectorAll("td:not(:first-child)")) {
    const title = titles[cell.cellIndex];
    if (title !== "meaning") cell.dataset.label = title;
  }
}
